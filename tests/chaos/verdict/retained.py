"""Checks that a SUBSCRIBE brings each topic's retained value once, and that values never go backwards."""

from collections.abc import Iterator, Sequence
from math import nextafter

from sluicemq.formats.topics import parse_share
from tests.chaos.history import GATEWAY, KAFKA, NEVER, Arrival, Change, Message
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.duplicates import resent_to
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import DUE, IN_TRANSIT, Health
from tests.chaos.verdict.periods import Period
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.repeats import Copy
from tests.chaos.verdict.subscriptions import UNSUBSCRIBED, Reception

_CLOCKS = 1.5
"""Seconds by which the times of two messages on different nodes can appear closer than they are."""
_Place = int
"""A SUBSCRIBE's index."""


def check_retained(evidence: Evidence) -> Iterator[Case]:
    """Check all sessions."""
    values = {
        topic: [message for message in sent if message.retain]
        for topic, sent in evidence.history.published.items()
    }
    for subscriber in evidence.subscribers:
        for reception in subscriber.receptions:
            subscribes = [
                change
                for change in reception.changes
                if change.qos is not None
                and not parse_share(change.filter)
                and not subscriber.session.skips_copies
            ]
            if not subscriber.is_member:  # A share group has no order.
                yield from _check_progress(evidence.health, reception)
            yield from _check_copies(evidence, subscriber, reception, subscribes)
            for change in subscribes:
                earlier = [
                    value
                    for value in values[reception.messages[0].topic]
                    if value.acknowledged_at < change.sent_at
                ]
                if earlier and change.qos and change.acknowledged_at < NEVER:
                    yield _check_read(evidence, subscriber, reception, change, earlier)
                yield from _check_race(subscriber, reception, change)


def replacing(health: Health, older: Message, newer: Message, whom: str, bound: int) -> list[Cause]:
    """The cause, if an older value can be stored in the place of a newer one.

    A resend is a new message, and no broker can order two messages that are closer together than its clocks.
    """
    is_close = newer.sent_at < older.acknowledged_at + older.delay + _CLOCKS
    return _following(health, older, newer, whom, bound) if is_close or older.max_copies > 1 else []


def _following(health: Health, older: Message, newer: Message, whom: str, bound: int) -> list[Cause]:
    """The cause, if an older value can have reached the cluster after a newer one."""
    if not health.may_follow(older, newer):
        return []
    return [Cause(Excuse.LATE_VALUE, f"the publish of {older}, for {whom}", older.sent_at, bound)]


def _check_read(
    evidence: Evidence,
    subscriber: Subscriber,
    reception: Reception,
    subscribe: Change,
    values: Sequence[Message],
) -> Case:
    """For a new subscription, the value is due before any message of its topic that was published after the SUBACK."""
    messages, asked_at, current = reception.messages, subscribe.sent_at, values[-1]
    clock, is_new = subscriber.deadlines.clock, _is_new(reception, subscribe)
    later = (
        arrival.at
        for arrival in reception.live
        if messages[arrival.number].sent_at > subscribe.acknowledged_at
    )
    overtaken_at, deadline = next(later, NEVER) if is_new else NEVER, clock.after(asked_at, DUE)
    due_at = min(overtaken_at, deadline)

    def arrived(until: float) -> list[Message]:
        found = (messages[arrival.number] for arrival in reception.arrivals if asked_at < arrival.at <= until)
        return [message for message in found if message.retain]

    case = Case(Guarantee.RETAINED, "new subscriptions" if is_new else "repeated SUBSCRIBEs")
    if any(value.number >= current.number for value in arrived(due_at)):
        return case
    event = f"the SUBSCRIBE of {subscriber.session.client} at {asked_at:.1f} s"
    causes, topics = [], len(subscriber.receptions)
    until = max(end for start, end in reception.held() if start <= subscribe.acknowledged_at)
    if until < min(due_at, clock.after(subscribe.acknowledged_at, IN_TRANSIT)):
        open_reads = sum(
            change.sent_at <= until < clock.after(change.sent_at, DUE) for change in reception.changes
        )
        end = subscriber.release(until, topics * open_reads)
        # Equal causes share one bound, and the same end also releases live messages.
        causes.append(end._replace(event=f"{end.event}, for retained copies"))
    for value in arrived(due_at):
        causes += replacing(evidence.health, value, current, event, 1)
    stored = [value for value in values if not _may_be_in_spool(evidence, value, asked_at)]
    if not stored or any(value.number >= stored[-1].number for value in arrived(due_at)):
        causes.append(Cause(Excuse.VALUE_IN_SPOOL, event, asked_at, topics))
    if overtaken_at < deadline:
        if any(later.retain and later.sent_at < overtaken_at for later in messages[current.number + 1 :]):
            causes.append(Cause(Excuse.REPLACED, event, asked_at, topics))
        has_followed = any(value.number >= current.number for value in arrived(deadline)) or until < deadline
        copies = (arrival.at for arrival in reception.arrivals if arrival.retain and arrival.at > asked_at)
        waiting = _waiting(subscriber, Period(asked_at, overtaken_at), copied_at=next(copies, until))
        if has_followed and 2 * waiting >= evidence.history.limits.queued:
            causes.append(Cause(Excuse.HALF_QUEUE, event, asked_at, topics))
    causes += subscriber.queue.dropping(asked_at, subscribe.acknowledged_at, due_at)
    return case.violated(f"the value {current.described} is missing for {event}", due_at).unless(*causes)


def _check_race(subscriber: Subscriber, reception: Reception, subscribe: Change) -> Iterator[Case]:
    """A value that is published during a SUBSCRIBE arrives as a copy or live, or a newer one does.

    Only a lasting subscription above QoS 0 shows that.
    """
    asked_at, answered_at, messages = subscribe.sent_at, subscribe.acknowledged_at, reception.messages
    racing = [
        value
        for value in messages
        if value.retain
        and value.qos
        and value.sent_at <= answered_at < NEVER
        and asked_at <= value.acknowledged_at
    ]
    if not racing or racing[-1].spooled_by:
        return
    value, case = racing[-1], Case(Guarantee.RETAINED, "values during a SUBSCRIBE")
    settled_at = max(answered_at, value.acknowledged_at)
    due_at = subscriber.deadlines.clock.after(settled_at, DUE)
    arrived = (messages[arrival.number] for arrival in reception.arrivals if asked_at < arrival.at <= due_at)
    if any(other.retain and other.number >= value.number for other in arrived):
        yield case
    elif due_at <= subscriber.session.ended_at and min(reception.levels(answered_at, due_at)) > 0:
        event = f"the SUBSCRIBE of {subscriber.session.client} at {asked_at:.1f} s"
        yield case.violated(f"the value {value.described} is missing after {event}", due_at).unless(
            *subscriber.queue.dropping(asked_at, settled_at, due_at)
        )


def _waiting(subscriber: Subscriber, held: Period, copied_at: float) -> int:
    """The live messages that the client's node can have held back in a period.

    Some subscriber has received them by its end. Or they were acknowledged by then, and this client, which may be
    slow and their only subscriber, gets them ahead of the copy.
    """
    count = 0
    for topic in subscriber.receptions:
        for message in topic.messages:
            is_routed = held.start < message.delivered_at <= held.end
            is_ahead = held.start < topic.first_at.get(message.number, NEVER) < copied_at
            count += is_routed or (is_ahead and message.acknowledged_at <= held.end)
    return count


def _is_new(reception: Reception, subscribe: Change) -> bool:
    before = nextafter(subscribe.sent_at, 0)
    return reception.levels(before, before) == {UNSUBSCRIBED}


def _may_be_in_spool(evidence: Evidence, value: Message, at: float) -> bool:
    """A spooling edge that is offline acknowledges a value before the cluster has it."""
    return (
        value.spooled_by is not None
        and at < value.delivered_at
        and bool(evidence.health.outages(value.sent_at, value.acknowledged_at, value.spooled_by))
    )


def _check_copies(
    evidence: Evidence, subscriber: Subscriber, reception: Reception, subscribes: Sequence[Change]
) -> Iterator[Case]:
    """Each SUBSCRIBE brings one copy. A coordinator's failure can repeat one that is queued at QoS 1."""
    case, session = Case(Guarantee.RETAINED, "copies"), subscriber.session
    copies = [Copy(session, arrival) for arrival in reception.arrivals if arrival.retain]
    deadlines = (
        [subscriber.deadlines.clock.after(subscribe.sent_at, DUE) for subscribe in subscribes]
        if copies
        else []
    )
    repeats = _with_resends(evidence, subscriber, copies)
    answered: dict[_Place, list[_Place]] = {}
    for arrival, causes in sorted(
        repeats, key=lambda repeat: (repeat[0].qos == 1, bool(repeat[1]))
    ):  # Those without an excuse choose first.
        value = reception.messages[arrival.number]
        asked = [
            (index, subscribe)
            for index, subscribe in enumerate(subscribes)
            if subscribe.sent_at < arrival.at <= deadlines[index]
        ]
        places = [index for index, _ in asked]
        if _assign(places, answered, set()):
            yield case
            continue
        for _, subscribe in asked if arrival.qos == 1 and session.is_persistent else ():
            for failure in evidence.history.failed(
                subscribe.sent_at, subscribe.acknowledged_at, (GATEWAY, KAFKA)
            ):
                whom = f"{value.topic} and the SUBSCRIBE of {session.client} at {subscribe.sent_at:.1f} s"
                causes.append(Cause.of_failure(Excuse.READ_AGAIN, failure, whom, 1))
        unasked = f"the copy of {value.described} for {session.receiver(arrival)} answers no SUBSCRIBE"
        yield case.violated(unasked).unless(*causes)


def _with_resends(
    evidence: Evidence, subscriber: Subscriber, copies: Sequence[Copy]
) -> Iterator[tuple[Arrival, list[Cause]]]:
    """Each arrival, and why it can be a resend. Each of a value's copies in flight can come again once."""
    not_resent: dict[int, list[Copy]] = {}
    for copy in copies:
        of_value = not_resent.setdefault(copy.arrival.number, [])
        causes: list[Cause] = []
        for index in reversed(range(len(of_value))):
            if causes := resent_to(evidence, subscriber, of_value[index], copy):
                del of_value[index]
                break
        of_value.append(copy)
        yield copy.arrival, causes


def _assign(places: list[_Place], taken: dict[_Place, list[_Place]], tried: set[_Place]) -> bool:
    """Give a copy one of its places. The copy that has taken it may move to another of its own."""
    for place in places:
        if place not in tried:
            tried.add(place)
            if place not in taken or _assign(taken[place], taken, tried):
                taken[place] = places
                return True
    return False


def _check_progress(health: Health, reception: Reception) -> Iterator[Case]:
    case, session = Case(Guarantee.RETAINED, "values in order"), reception.session
    newest: dict[tuple[int, bool], Arrival] = {}
    for arrival in reception.arrivals:
        message = reception.messages[arrival.number]
        if not message.retain:
            if arrival.retain:
                yield case.violated(
                    f"{message.described} had no RETAIN, but has it for {session.receiver(arrival)}"
                )
            continue
        leader = newest.get(order := (arrival.connection, arrival.qos > 0), arrival)
        before = reception.messages[leader.number]
        if message.number >= before.number:
            newest[order] = arrival
            yield case
            continue
        # It comes live once for each publish, and as a copy for each SUBSCRIBE.
        bound = message.max_copies + sum(change.qos is not None for change in reception.changes)
        whom = f"{session.client} from {session.connections[arrival.connection].opened_at:.1f} s"
        # A late message is delivered, but only a stored one has copies.
        causes = (replacing if arrival.retain else _following)(health, message, before, whom, bound)
        yield case.violated(
            f"the value {message.described} follows {before} for {session.receiver(arrival)}"
        ).unless(*causes)
