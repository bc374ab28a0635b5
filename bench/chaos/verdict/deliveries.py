"""Checks acknowledgements, and each session's deliveries for loss, duplicates and order.

A message must arrive if a matching subscription was held from before its publish until it was due. It is due when a
later message of its topic arrives, or else at the end of the run, so a slow broker breaks no rule.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import defaultdict
from collections.abc import Iterator
from operator import attrgetter

from bench.chaos.history import CLOCK_ERROR, GATEWAY, KAFKA, NEVER, ROUTER, Arrival, History, Message, Session
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.subscriptions import Reception, receptions, share_members

_OVERTAKING = 5.0
"""QoS 0 has no order against QoS 1 and 2. If either was possible, a message is due this long after a later one."""
_SENT_AT = attrgetter("sent_at")


def check_acknowledgements(history: History) -> Iterator[Case]:
    """Every publish is accepted, and then reaches somebody. Each topic needs a lasting subscriber."""
    for messages in history.published.values():
        for message in messages:
            case = Case(Guarantee.ACKNOWLEDGEMENTS, "from a spool" if message.spooled_by else "from Kafka")
            if message.rejection is not None:
                yield case.violated(f"{message.described} was rejected with {message.rejection:#04x}")
            elif message.acknowledged_at == NEVER:
                yield case.violated(f"{message.described} was never acknowledged", NEVER)
            elif message.delivered_at == NEVER:
                yield case.violated(f"{message.described} was acknowledged and reached nobody", NEVER)
            else:
                yield case


def check_deliveries(history: History) -> Iterator[Case]:
    """Check all sessions. Of a share group's member, only what it may receive is checked here."""
    members = share_members(history)
    for session in history.sessions:
        for arrival in session.arrivals:
            if arrival.number < 0:
                yield Case(Guarantee.SUBSCRIPTIONS, "deliveries").violated(
                    f"{session.receiver(arrival)} received a payload that nobody published on {arrival.topic}"
                )
        for reception in receptions(history, session):
            yield from _check_permitted(reception)
            if session.client not in members:
                kind = _kind(reception)
                yield from _check_loss(history, reception, kind)
                yield from _check_duplicates(history, reception, kind)
                yield from _check_order(reception, kind)


def _kind(reception: Reception) -> str:
    if reception.messages[0].delay:
        return "delayed"
    if len({(change.filter, change.qos) for change in reception.changes}) > 1:
        return "changing filters"
    return "persistent" if reception.session.is_persistent else "clean"


def _check_permitted(reception: Reception) -> Iterator[Case]:
    case, receiver = Case(Guarantee.SUBSCRIPTIONS, "deliveries"), reception.session.receiver
    for arrival in reception.arrivals:
        message = reception.messages[arrival.number]
        allowed = {min(level, message.qos) for level in reception.levels(message.sent_at, arrival.at)}
        if arrival.qos not in allowed:
            yield case.violated(
                f"{message.described} reached {receiver(arrival)} without a subscription for QoS {arrival.qos}"
            )
        elif arrival.at < message.sent_at + message.delay - CLOCK_ERROR:
            yield case.violated(f"{message.described} reached {receiver(arrival)}, before its delay ended")
        else:
            yield case


def _check_loss(history: History, reception: Reception, kind: str) -> Iterator[Case]:
    messages, received = reception.messages, {arrival.number for arrival in reception.arrivals}
    held_until: dict[int, float] = {}
    firsts = set()
    for start, end in sorted(reception.held(), key=attrgetter("end")):
        first, last = (bisect_right(messages, at, key=_SENT_AT) for at in (start, end))
        held_until |= dict.fromkeys(range(first, last), end)
        firsts.add(first)
    routed, kept = Case(Guarantee.SUBSCRIPTIONS, "first after SUBACK"), Case(Guarantee.NO_LOSS, kind)
    for number, until in held_until.items():
        case = routed if number in firsts else kept
        if number in received:
            yield case
        elif messages[number].acknowledged_at < NEVER:
            yield from _check_absent(history, reception, messages[number], until, case)


def _check_absent(
    history: History, reception: Reception, message: Message, held_until: float, case: Case
) -> Iterator[Case]:
    session, sent_at = reception.session, message.sent_at
    later = [one for one in reception.live if message.precedes(reception.messages[one.number])]
    due_at = next((one.at for one in later if one.qos), NEVER)
    may_be_qos_0 = 0 in reception.levels(sent_at, due_at)
    if may_be_qos_0 and later:
        due_at = _released_at(session, later[0].at) + _OVERTAKING
    if held_until < due_at:
        return
    lasting = [one for one in session.connections if one.accepted_at < sent_at and due_at <= one.ended_at]
    if may_be_qos_0 and (not lasting or history.may_be_offline(lasting[0].node, sent_at, sent_at)):
        yield case.excused("QoS 0 while offline")
    elif may_be_qos_0 and history.failed(sent_at, due_at, (GATEWAY, ROUTER, KAFKA), lasting[0].node):
        yield case.excused("QoS 0 during a failure")
    else:
        receiver = session.receiver(later[0]) if later else session.client
        yield case.violated(f"{message.described} is missing for {receiver}", due_at)


def _released_at(session: Session, at: float) -> float:
    """The end of the SUBSCRIBE that is open at a time, if any. QoS 0 waits for its retained messages."""
    for change in session.changes:
        if change.qos is not None and change.sent_at <= at < change.acknowledged_at:
            ends = (one.ended_at for one in session.connections if one.ended_at >= change.sent_at)
            at = max(at, min(change.acknowledged_at, *ends, NEVER))
    return at


def _check_duplicates(history: History, reception: Reception, kind: str) -> Iterator[Case]:
    case = Case(Guarantee.NO_DUPLICATES, kind)
    copies: dict[int, list[Arrival]] = defaultdict(list)
    for arrival in reception.live:
        message, earlier = reception.messages[arrival.number], copies[arrival.number]
        if not earlier:
            yield case
        elif all(one.qos != arrival.qos for one in earlier) and _has_lost_node(
            history, reception.session, message, arrival
        ):
            yield case.excused("at both levels after a node's loss")
        # The broker may resend only after a reconnect [MQTT-4.4.0-1], so no failover excuses a duplicate (I4).
        elif sum(one.connection == arrival.connection for one in earlier) >= message.max_copies or any(
            one.qos == arrival.qos == 2 for one in earlier
        ):
            yield case.violated(f"{message.described} is repeated for {reception.session.receiver(arrival)}")
        else:
            yield case.excused("resent after a reconnect")
        earlier.append(arrival)


def _has_lost_node(history: History, session: Session, message: Message, arrival: Arrival) -> bool:
    """Whether an earlier connection ended with its node's failure while a message was on its way."""
    return any(
        message.sent_at < one.ended_at and history.failed(one.ended_at, one.ended_at, (), one.node)
        for one in session.connections[: arrival.connection]
    )


def _check_order(reception: Reception, kind: str) -> Iterator[Case]:
    case, messages, seen = Case(Guarantee.ORDER, kind), reception.messages, set()
    at_qos_0: list[int] = []
    above_qos_0: list[int] = []
    for arrival in reception.live:
        if arrival.number in seen:
            continue
        seen.add(arrival.number)
        message, numbers = messages[arrival.number], above_qos_0 if arrival.qos else at_qos_0
        ahead = numbers[bisect_right(numbers, arrival.number) :]
        insort(numbers, arrival.number)
        if not ahead:
            yield case
        elif not any(message.precedes(messages[number]) for number in ahead):
            yield case.excused("left in a spool" if message.spooled_by else "due at about the same time")
        elif message.max_copies > 1 and not _was_assured(reception, message, arrival):
            yield case.excused("resent by its publisher")
        else:
            receiver = reception.session.receiver(arrival)
            yield case.violated(f"{message.described} is late for {receiver}, after #{ahead[-1]}")


def _was_assured(reception: Reception, message: Message, arrival: Arrival) -> bool:
    """Whether the message's first copy had to arrive, so that this arrival is no later one."""
    return min(reception.levels(message.sent_at, arrival.at)) > 0 and any(
        start < message.sent_at and arrival.at <= end for start, end in reception.held()
    )
