"""Checks that the cluster counts each message that a limit drops, and none that it delivers (I23).

The counts are totals, so they are compared with the totals of what the other checks have found missing.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import repeat
from operator import attrgetter
from typing import NamedTuple

from tests.chaos.history import EDGE, GATEWAY, NEVER, OVERFLOWED, STORE, DropCounts, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import CLOSING, DUE, RECENT
from tests.chaos.verdict.queues import Queue
from tests.chaos.verdict.receivers import Evidence, Subscriber

_SETTLING = 20.0
"""Healthy seconds after the last overflow for which the counts are read, in case they go on rising."""
_UNREPORTED = 10.0
"""A node that is killed loses the counts of so many seconds: two of its state records."""


class Loss(NamedTuple):
    """So many that one event must add to a count."""

    event: str
    at: float
    size: int
    node: str = ""
    """The one that counts it, if clients can tell."""


def check_drops(evidence: Evidence, excused: Mapping[Cause, int]) -> Iterator[Case]:
    """Check the counts, given how many cases each cause has excused."""
    if evidence.history.drops is not None:
        yield from _check_store(evidence, excused)
        yield from _check_clean_sessions(evidence)
        yield from _check_clean_members(evidence, excused)
        yield from _check_either_count(evidence, excused)


def _losses(excused: Mapping[Cause, int], *excuses: Excuse) -> list[Loss]:
    return [Loss(cause.event, cause.at, count) for cause, count in excused.items() if cause.excuse in excuses]


def _ambiguous(excused: Mapping[Cause, int]) -> int:
    return sum(loss.size for loss in _losses(excused, Excuse.LEFT_OR_LIMIT))


def _check_either_count(evidence: Evidence, excused: Mapping[Cause, int]) -> Iterator[Case]:
    """If the store or a member's node may have dropped a message, their counts must have it between them."""
    if not _ambiguous(excused):
        return
    losses = _losses(excused, Excuse.LIMIT, Excuse.MEMBER_LEFT, Excuse.LEFT_OR_LIMIT)
    of_members = _losses(excused, Excuse.MEMBER_LEFT, Excuse.LEFT_OR_LIMIT)
    inexact = [*_miscounted(evidence, "either count"), *_unreported(evidence, "either count", of_members)]

    def read(counts: DropCounts) -> int:
        return counts.store + counts.counters.get("shared_dropped_sent", 0)

    yield from _check_counted(evidence, Case(Guarantee.DROPS, "either count"), read, losses, inexact)


def _overflowed(evidence: Evidence) -> list[Queue]:
    queues = [subscriber.queue for subscriber in evidence.subscribers if not subscriber.is_member]
    queues += [group.queue for group in evidence.groups]
    return [queue for queue in queues if queue.overflows]


def _miscounted(evidence: Evidence, count: str) -> list[Cause]:
    """A lost gateway takes acknowledgements with it or repeats them, and Redis can keep half of a write."""
    history, clock = evidence.history, evidence.health.cluster
    absences = [overflow.absence for queue in _overflowed(evidence) for overflow in queue.overflows]
    return [
        Cause.of_failure(Excuse.MISCOUNTED, failure, count, history.limits.stored)
        for failure in history.failed(0, NEVER, (STORE, GATEWAY))
        if not failure.is_transactional
        and any(failure.reaches(start, clock.after(end, _SETTLING)) for start, end in absences)
    ]


def _unreported(evidence: Evidence, count: str, losses: Sequence[Loss]) -> list[Cause]:
    """Nobody else knows what a node has counted since its last report."""
    return [
        Cause.of_failure(Excuse.UNREPORTED, failure, f"{count} and {loss.event}", loss.size)
        for loss in losses
        for failure in evidence.history.failed(
            loss.at, loss.at + _UNREPORTED, () if loss.node else (GATEWAY, EDGE), loss.node
        )
    ]


def _check_store(evidence: Evidence, excused: Mapping[Cause, int]) -> Iterator[Case]:
    history, clock = evidence.history, evidence.health.cluster
    losses: list[Loss] = []
    surplus: list[Cause] = []
    for queue in _overflowed(evidence):
        lost = [
            Loss(overflow.cause.event, overflow.cause.at, excused.get(overflow.cause, 0))
            for overflow in queue.overflows
        ]
        losses += lost
        surplus += _surplus(evidence, queue, sum(loss.size for loss in lost))
    inexact = _miscounted(evidence, "the store's count")
    case, read = Case(Guarantee.DROPS, "store"), attrgetter("store")
    yield from _check_counted(evidence, case, read, losses, inexact)
    most = sum(loss.size for loss in losses) + _ambiguous(excused)
    yield from _check_not_more(evidence, case, read, most, [*surplus, *inexact])
    read_at = history.drops[-1].at if history.drops else 0
    settled_at = clock.after(max((loss.at for loss in losses), default=0), _SETTLING)
    if read_at < settled_at:
        yield case.violated(f"the counts were last read at {read_at:.1f} s, before they were final", NEVER)


def _surplus(evidence: Evidence, queue: Queue, lost: int) -> Iterator[Cause]:
    """What a queue can have dropped although its receiver misses nothing."""
    window = sum(evidence.history.window(session) for session in queue.sessions if session.is_persistent)
    for (start, _), cause, *_ in queue.overflows:
        recent = sum(start - CLOSING < entry.received_at <= start for entry in queue.entries)
        yield Cause(Excuse.COUNTED_UNACKNOWLEDGED, cause.event, cause.at, min(window, recent))
    unseen = sum(
        entry.received_at == NEVER and bool(queue.dropping(entry.earliest, entry.latest, entry.gone_at))
        for entry in queue.entries
    )
    yield Cause(Excuse.COUNTED_NOT_OWED, f"the overflows of {queue.name}", 0, unseen - lost)


def _check_clean_sessions(evidence: Evidence) -> Iterator[Case]:
    """An overflow drops a full queue. Any end can drop what the client had not received."""
    queued = evidence.history.limits.queued
    clean = [subscriber for subscriber in evidence.subscribers if not subscriber.session.is_persistent]
    ended = [subscriber for subscriber in clean if subscriber.session.ended_at < NEVER]
    unreceived = [_unreceived(evidence, subscriber) for subscriber in ended]
    overflowed = [
        subscriber.session
        for subscriber in ended
        if not subscriber.is_member and subscriber.session.connections[0].end == OVERFLOWED
    ]
    for counter, size, most in (
        ("disconnected_slow", 1, sum(count > queued for count in unreceived)),
        ("dropped_disconnected", queued, sum(unreceived) + _unreceived_at_qos_0(evidence)),
    ):
        losses = [
            Loss(
                f"the overflow of {subscriber.client} at {subscriber.ended_at:.1f} s",
                subscriber.ended_at,
                size,
                subscriber.connections[0].node,
            )
            for subscriber in overflowed
        ]
        yield from _check_counter(evidence, counter, losses, most)


def _unreceived_at_qos_0(evidence: Evidence) -> int:
    """A persistent session does not keep these either, so they too can end with a connection.

    A resent PUBLISH is a new message [MQTT-4.3.2-5], so one copy can be dropped although another arrives.
    """
    persistent = (subscriber for subscriber in evidence.subscribers if subscriber.session.is_persistent)
    count = 0
    for topic in (topic for subscriber in persistent for topic in subscriber.receptions):
        arrived = Counter(arrival.number for arrival in topic.live)
        for message in topic.messages:
            if message.qos == 0 or 0 in topic.levels(message.sent_at, message.routed_at):
                count += max(message.max_copies - arrived[message.number], 0)
    return count


def _unreceived(evidence: Evidence, subscriber: Subscriber) -> int:
    """The most messages and retained copies that a node can have had left for a clean session."""
    connection = subscriber.session.connections[0]
    outages = evidence.health.outages(connection.ended_at, connection.closed_at, connection.node)
    until = max([connection.closed_at + CLOSING, *(outage.over_at for outage in outages)])
    passed_on = _passed_on_before(evidence, subscriber.session)
    count = 0
    for topic in subscriber.receptions:
        for message in topic.messages:
            is_new = connection.opened_at < message.routed_at
            # A group also gives a new member the older messages that it still holds.
            was_waiting = subscriber.is_member and (message.topic, message.number) not in passed_on
            if message.sent_at < until and (is_new or was_waiting):
                count += message.max_copies - (message.number in topic.first_at)
        if any(message.retain for message in topic.messages):
            count += sum(change.qos is not None for change in topic.changes)
    return count


def _passed_on_before(evidence: Evidence, session: Session) -> set[tuple[str, int]]:
    """The topics and numbers of what a session's groups had delivered before it began."""
    filters = {change.filter for change in session.changes}
    members = (member for group in evidence.groups if group.name in filters for member in group.members)
    return {
        (arrival.topic, arrival.number)
        for member in members
        for arrival in member.arrivals
        if arrival.at < session.connections[0].opened_at
    }


def _check_clean_members(evidence: Evidence, excused: Mapping[Cause, int]) -> Iterator[Case]:
    """A group drops what it has sent at QoS 2 to a member whose session ends, even if that has just received it."""
    losses = _losses(excused, Excuse.MEMBER_LEFT)
    on_lost_nodes = sum(count for cause, count in excused.items() if cause.excuse == Excuse.MEMBER_LOST)
    surplus = [
        Cause.of_end(
            Excuse.COUNTED_UNACKNOWLEDGED, member, member.connections[-1], _just_received(evidence, member)
        )
        for group in evidence.groups
        for member in group.members
        if member.ended_at < NEVER
    ]
    most = on_lost_nodes + sum(loss.size for loss in losses) + _ambiguous(excused)
    yield from _check_counter(evidence, "shared_dropped_sent", losses, most, surplus)


def _just_received(evidence: Evidence, member: Session) -> int:
    count = sum(arrival.qos == 2 and arrival.at > member.ended_at - RECENT for arrival in member.arrivals)
    return min(count, evidence.history.window(member))


def _check_counter(
    evidence: Evidence, counter: str, losses: Sequence[Loss], most: int, surplus: Sequence[Cause] = ()
) -> Iterator[Case]:
    def read(counts: DropCounts) -> int:
        return counts.counters.get(counter, 0)

    case = Case(Guarantee.DROPS, counter)
    yield from _check_counted(evidence, case, read, losses, _unreported(evidence, counter, losses))
    yield from _check_not_more(evidence, case, read, most, surplus)


def _check_counted(
    evidence: Evidence,
    case: Case,
    read: Callable[[DropCounts], int],
    losses: Sequence[Loss],
    inexact: Sequence[Cause],
) -> Iterator[Case]:
    """One case for each lost message."""
    expected = 0
    for loss in sorted(losses, key=attrgetter("at")):
        due_at = evidence.health.cluster.after(loss.at, DUE)
        counted = max(
            (read(reading) for reading in evidence.history.drops or () if reading.at <= due_at), default=0
        )
        short = max(0, min(loss.size, expected + loss.size - counted))
        expected += loss.size - short
        uncounted = case.violated(
            f"{case.kind} had counted {counted} at {due_at:.1f} s, {short} too few for {loss.event}", due_at
        )
        yield from repeat(case, loss.size - short)
        yield from repeat(uncounted.unless(*(cause for cause in inexact if cause.at < due_at)), short)


def _check_not_more(
    evidence: Evidence, case: Case, read: Callable[[DropCounts], int], most: int, surplus: Sequence[Cause]
) -> Iterator[Case]:
    """One case for the last reading, and one for each message that it has too many."""
    if readings := evidence.history.drops:
        counted = read(readings[-1])
        too_many = case.violated(f"{case.kind} has counted {counted}, but at most {most} are missing")
        yield case
        yield from repeat(too_many.unless(*surplus), counted - most)
