"""Checks that each message reaches one member of a share group, and does not wait for one that is offline.

Messages are required from the SUBACK of a persistent member that never unsubscribes, and so keeps the group alive.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice, pairwise, takewhile

from tests.chaos.history import EDGE, GATEWAY, KAFKA, NEVER, STORE, Connection, Message, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.ceiling import is_deliverable
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import CLOSING, DUE, RECENT
from tests.chaos.verdict.periods import Clock
from tests.chaos.verdict.queues import appended_from
from tests.chaos.verdict.receivers import Evidence, Group
from tests.chaos.verdict.repeats import Copies, Copy, copies_of, explain_repeats, unacknowledged
from tests.chaos.verdict.subscriptions import covers, held

_BATCH = 1_000
"""The most messages that a dispatcher writes at once."""


def check_shares(evidence: Evidence) -> Iterator[Case]:
    """Check all groups."""
    dispatching = evidence.health.of_all(())
    for group in evidence.groups:
        copies, persistent = (
            copies_of(group.members),
            [candidate for candidate in group.members if candidate.is_persistent],
        )
        periods = [period for member in persistent for period in held(member.changes, member.ended_at)]
        since = min((start for start, end in periods if end == NEVER), default=NEVER)
        for topic, messages in evidence.history.published.items():
            for message in messages if covers(group.name, topic) else ():
                receiver = group.name if is_deliverable(message, group.deadlines.clock) else ""
                case = Case(Guarantee.NO_LOSS, "shared", deliverable_to=receiver)
                if arrived := copies.get((topic, message.number)):
                    yield _check_punctual(group, message, arrived[0], case)
                    yield from _check_repeats(evidence, group, message, arrived)
                elif since < message.sent_at and message.acknowledged_at < NEVER:
                    due_at = group.deadlines.due_at(message)
                    causes = list(_ending_with_members(evidence, group, message, copies, dispatching))
                    if limits := group.queue.dropping(appended_from(message), message.routed_at, due_at):
                        causes = [*map(_or_the_limit, causes), *limits]
                    yield case.violated(f"{message.described} is missing for {group.name}", due_at).unless(
                        *causes
                    )
        for member in persistent:
            yield from _check_offline(evidence, group, member, copies)


def _or_the_limit(cause: Cause) -> Cause:
    """Clients cannot tell which of the two has dropped the message, and so which count has it."""
    return cause._replace(excuse=Excuse.LEFT_OR_LIMIT) if cause.excuse == Excuse.MEMBER_LEFT else cause


def _check_punctual(group: Group, message: Message, first: Copy, case: Case) -> Case:
    if not group.deadlines.is_late(message, first.arrival.at):
        return case
    due_at, receiver = group.deadlines.due_at(message), first.member.receiver(first.arrival)
    return case.violated(f"{message.described} was due at {due_at:.1f} s, and reached {receiver}")


def _check_repeats(
    evidence: Evidence, group: Group, message: Message, copies: Sequence[Copy]
) -> Iterator[Case]:
    yield (case := Case(Guarantee.NO_DUPLICATES, "shared"))
    if len(copies) == 1:
        return
    of_receiver = partial(_taken_back, evidence, group)
    of_cluster = partial(_dispatched_again, evidence, group, message, copies)
    for copy, causes in explain_repeats(
        message, copies, group.name, group.deadlines, of_receiver, of_cluster
    ):
        receivers = " and ".join(member.receiver(arrival) for member, arrival in (copies[0], copy))
        yield case.violated(f"{message.described} is repeated in its group, for {receivers}").unless(*causes)


def _taken_back(evidence: Evidence, group: Group, earlier: Copy, copy: Copy) -> list[Cause]:
    if earlier.arrival.qos != 1:
        return []
    clock, times = group.deadlines.clock, (earlier.arrival.at, copy.arrival.at)
    return unacknowledged(evidence.history, evidence.health, clock, earlier.member, earlier.connection, times)


def _dispatched_again(
    evidence: Evidence, group: Group, message: Message, copies: Sequence[Copy], copy: Copy
) -> list[Cause]:
    """A dispatcher saves its progress just after its write, which precedes the first arrival.

    A publisher's resend is dispatched as a new message, so each has a first arrival of its own.
    """
    if message.qos == 2 or all(candidate.is_application for candidate in group.members):
        return []
    deadlines, causes = group.deadlines, []
    earlier = takewhile(lambda other: other is not copy, copies)
    *_, first = islice(earlier, len(message.sent_through))
    for failure in evidence.history.failed(message.sent_at, first.arrival.at + RECENT, (GATEWAY, KAFKA)):
        if failure.began_at <= copy.arrival.at <= deadlines.clock.after(failure.over_at, DUE):
            exposed = deadlines.exposed(failure.began_at - RECENT, failure.over_at)
            causes.append(Cause.of_failure(Excuse.DISPATCHED_AGAIN, failure, group.name, exposed))
            causes.append(Cause.of_failure(Excuse.WRITTEN_AGAIN, failure, group.name, min(exposed, _BATCH)))
    return causes


def _ending_with_members(
    evidence: Evidence, group: Group, message: Message, copies: Copies, dispatching: Clock
) -> Iterator[Cause]:
    """The members that may have been sent a message at QoS 2 when their sessions ended or their nodes went."""
    if message.qos < 2:
        return
    history, sent_at = evidence.history, message.sent_at
    later = (
        copies.get((message.topic, published.number))
        for published in history.published[message.topic]
        if message.precedes(published)
    )
    overtaken_at = min((arrived[0].arrival.at for arrived in later if arrived), default=NEVER)
    # By then it had reached a member's node, unless a failure or a storm held it up.
    until = overtaken_at + RECENT
    delays = [*history.failed(sent_at, until, (GATEWAY, EDGE, KAFKA, STORE)), *history.stalls]
    until = max([until, *(delay.over_at for delay in delays if delay.reaches(sent_at, until))])
    until = min(until, dispatching.after(evidence.health.ready_at(message), DUE))
    ended = [
        candidate
        for candidate in group.members
        if candidate.ended_at < NEVER and candidate.connections[-1].opened_at <= until
    ]
    for member in ended:
        if not any(change.qos == 2 for change in member.changes):
            continue
        connection = member.connections[-1]
        for failure in evidence.health.outages(sent_at, until, connection.node):
            if failure.reaches(connection.opened_at, connection.ended_at + RECENT):
                yield Cause.of_failure(Excuse.MEMBER_LOST, failure, member.client, history.window(member))
        if connection.ended_at < until and sent_at < connection.closed_at + CLOSING:
            yield Cause.of_end(
                Excuse.MEMBER_LEFT, member, connection, history.window(member)
            )  # [MQTT-4.8.2-5]


def _check_offline(evidence: Evidence, group: Group, member: Session, copies: Copies) -> Iterator[Case]:
    """A member has kept a message if it returns to find it unsent, although another got much newer ones meanwhile."""
    case, published = Case(Guarantee.NO_LOSS, "offline members"), evidence.history.published
    firsts = [
        (published[topic][number], copies_of_message[0])
        for (topic, number), copies_of_message in copies.items()
        if topic in published
    ]
    for left, back in pairwise(
        connection for connection in member.connections if connection.accepted_at < NEVER
    ):
        # A CONNECT that got no CONNACK may have resumed the session.
        back_at = next(
            connection.opened_at for connection in member.connections if connection.opened_at > left.opened_at
        )
        gone_at = max(
            connection.closed_at
            for connection in member.connections
            if connection.accepted_at <= left.accepted_at
        )
        # The node tells the session's owner, which returns the messages. Their CONNECTs show how busy they are.
        returned_at = (
            gone_at
            + RECENT
            + 2 * max(connection.accepted_at - connection.opened_at for connection in (left, back))
        )
        served = [
            message
            for message, first in firsts
            if returned_at < message.sent_at and first.arrival.at < back_at and first.member.is_persistent
        ]
        if not served:
            continue
        kept = [
            (message, first.arrival.at)
            for message, first in firsts
            if first.connection is back
            and not first.arrival.dup
            and any(later.topic == message.topic and message.precedes(later) for later in served)
        ]
        yield case
        for message, at in kept:
            yield case.violated(
                f"{member.client} kept {message.described} unsent while it was offline"
                f" from {left.ended_at:.1f} s to {back_at:.1f} s"
            ).unless(*_keeping(evidence, group, member, left, back_at, at))


def _keeping(
    evidence: Evidence, group: Group, member: Session, left: Connection, back_at: float, arrived_at: float
) -> Iterator[Cause]:
    """Why an old message can reach a member after its return."""
    exposed = group.deadlines.exposed
    for other in (candidate for candidate in group.members if candidate is not member):
        departures = [connection.ended_at for connection in other.connections]
        departures += [change.sent_at for change in other.changes if change.qos is None]
        for at in departures:
            if left.closed_at < at <= arrived_at:
                yield Cause(
                    Excuse.PASSED_ON, f"the departure of {other.client} at {at:.1f} s", at, exposed(at, at)
                )
    for outage in evidence.health.outages(left.ended_at, back_at, left.node, (GATEWAY, KAFKA, STORE)):
        yield Cause.of_failure(Excuse.KEPT, outage, member.client, exposed(left.ended_at, outage.over_at))
