"""Checks that each session gets, in time, every message that was published while it held a matching subscription.

A message is due after `DUE` healthy seconds, or as soon as a later one of its topic arrives.
"""

from bisect import bisect_right
from collections.abc import Iterator
from operator import attrgetter

from tests.chaos.history import GATEWAY, KAFKA, NEVER, ROUTER, Message, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.ceiling import is_deliverable
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import RECENT
from tests.chaos.verdict.queues import appended_from
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.subscriptions import Reception

_OVERTAKING = 5.0
"""QoS 0 has no order against QoS 1 and 2. If either was possible, a message is due this long after a later one."""
_SENT_AT = attrgetter("sent_at")


def check_losses(evidence: Evidence) -> Iterator[Case]:
    """Check all sessions outside share groups."""
    for subscriber in evidence.subscribers:
        for reception in () if subscriber.is_member else subscriber.receptions:
            yield from _check_topic(evidence, subscriber, reception)


def _check_topic(evidence: Evidence, subscriber: Subscriber, reception: Reception) -> Iterator[Case]:
    messages, deadlines = reception.messages, subscriber.deadlines
    received = {arrival.number: arrival for arrival in reversed(reception.arrivals)}
    held_until: dict[int, float] = {}
    firsts = set()
    for start, end in sorted(reception.held(), key=attrgetter("end")):
        first, last = (bisect_right(messages, at, key=_SENT_AT) for at in (start, end))
        held_until |= dict.fromkeys(range(first, last), end)
        firsts.add(first)
    routed, kept = (
        Case(Guarantee.SUBSCRIPTIONS, "first after SUBACK"),
        Case(Guarantee.NO_LOSS, reception.kind),
    )
    for number, until in held_until.items():
        case, message, arrival = routed if number in firsts else kept, messages[number], received.get(number)
        if is_deliverable(message, deadlines.clock, until) and not _may_have_expired(
            evidence, subscriber, message
        ):
            case = case._replace(deliverable_to=subscriber.session.client)
        if arrival and not deadlines.is_late(message, min(arrival.at, until)):
            yield case
        elif arrival and not arrival.retain:
            receiver, due_at = subscriber.session.receiver(arrival), deadlines.due_at(message)
            yield case.violated(f"{message.described} was due at {due_at:.1f} s, and reached {receiver}")
        elif message.acknowledged_at < NEVER:  # Otherwise the check of acknowledgements fails.
            yield _check_absent(evidence, subscriber, reception, message, until, case)


def _check_absent(
    evidence: Evidence,
    subscriber: Subscriber,
    reception: Reception,
    message: Message,
    held_until: float,
    case: Case,
) -> Case:
    session, deadlines = subscriber.session, subscriber.deadlines
    due_at = min(reception.overtaken_at(message, 1), deadlines.due_at(message))
    until = min(due_at, deadlines.in_transit_until(message))
    causes: list[Cause] = []
    if message.qos == 0 or 0 in reception.levels(message.sent_at, due_at):
        overtaken_at = _released_at(session, reception.overtaken_at(message, 0)) + _OVERTAKING
        due_at = min(overtaken_at, _released_at(session, deadlines.due_at(message)))
        until = min(due_at, _released_at(session, deadlines.in_transit_until(message)))
        causes += _losing_qos_0(evidence, subscriber, message, until)
        causes += _replacing_value(reception, message)
    if held_until < until:
        causes.insert(0, subscriber.release(held_until, deadlines.exposed(held_until, held_until)))
    if _may_have_expired(evidence, subscriber, message):
        causes.append(
            Cause(Excuse.EXPIRED, f"the expiry of {message}, for {session.client}", message.sent_at, 1)
        )
    if not causes:
        causes = subscriber.queue.dropping(appended_from(message), message.routed_at, due_at)
    return case.violated(f"{message.described} is missing for {session.client}", due_at).unless(*causes)


def _may_have_expired(evidence: Evidence, subscriber: Subscriber, message: Message) -> bool:
    """It cannot if its publisher's node and its receiver were ready for all of its life."""
    if not message.expiry:
        return False
    is_held_up = evidence.health.ready_at(message) > message.acknowledged_at
    return is_held_up or not subscriber.deadlines.clock.runs(
        message.sent_at, message.sent_at + message.expiry
    )


def _replacing_value(reception: Reception, value: Message) -> list[Cause]:
    """MQTT lets a broker drop QoS 0. SluiceMQ leaves out such a value if a newer one above QoS 0 has overtaken it."""
    if not value.retain:
        return []
    newer = (arrival for arrival in reception.live if arrival.number > value.number)
    first = next((arrival for arrival in newer if reception.messages[arrival.number].retain), None)
    if first is None or not first.qos:
        return []
    return [
        Cause(Excuse.OVERTAKEN, f"the publish of {value}, for {reception.session.client}", value.sent_at, 1)
    ]


def _losing_qos_0(
    evidence: Evidence, subscriber: Subscriber, message: Message, until: float
) -> Iterator[Cause]:
    client, exposed = subscriber.session.client, subscriber.deadlines.exposed
    for start, end in evidence.health.absences(subscriber.session):
        if start < until and message.sent_at <= end:
            event = f"the absence of {client} from {start:.1f} s to {end:.1f} s"
            yield Cause(Excuse.QOS_0_OFFLINE, event, start, exposed(start, end))
    passed_at = min(until, message.routed_at + RECENT)
    for failure in evidence.history.failed(message.sent_at, passed_at, (GATEWAY, ROUTER, KAFKA)):
        yield Cause.of_failure(
            Excuse.QOS_0_FAILURE, failure, client, exposed(failure.began_at, failure.over_at)
        )


def _released_at(session: Session, at: float) -> float:
    """The end of the SUBSCRIBE that is open at a time, if any. QoS 0 waits for its retained messages."""
    for change in session.changes:
        if change.qos is not None and change.sent_at <= at < change.acknowledged_at:
            ends = (
                connection.ended_at
                for connection in session.connections
                if connection.ended_at >= change.sent_at
            )
            at = max(at, min(change.acknowledged_at, *ends, NEVER))
    return at
