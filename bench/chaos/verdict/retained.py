"""Checks that a SUBSCRIBE brings each topic's retained value, and that values never go backwards."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import nextafter

from bench.chaos.history import NEVER, Arrival, Change, History, Message
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.subscriptions import UNSUBSCRIBED, Reception, receptions
from sluicemq.formats.topics import parse_share

LATE_PUBLISH = "replaced by a spooled or resent publish"


def check_retained(history: History) -> Iterator[Case]:
    """Check all sessions."""
    values = {topic: [one for one in sent if one.retain] for topic, sent in history.published.items()}
    for session in history.sessions:
        for reception in receptions(history, session):
            yield from _check_progress(reception)
            for change in reception.changes:
                if change.qos and change.acknowledged_at < NEVER and not parse_share(change.filter):
                    yield from _check_read(history, reception, change, values[reception.messages[0].topic])


def may_replace(older: Message, newer: Message) -> bool:
    """Whether an older value can have reached the cluster after a newer one."""
    return older.max_copies > 1 or not older.precedes(newer)


def _check_read(
    history: History, reception: Reception, subscribe: Change, values: Sequence[Message]
) -> Iterator[Case]:
    """For a new subscription, the value is due before any message of its topic that was published after the SUBACK."""
    messages, asked_at = reception.messages, subscribe.sent_at
    current = next((one for one in reversed(values) if _is_stored(history, one, asked_at)), None)
    if current is None:
        return
    is_new = _is_new(reception, subscribe)
    later = (one.at for one in reception.live if messages[one.number].sent_at > subscribe.acknowledged_at)
    due_at = next(later, NEVER) if is_new else NEVER
    arrived = [messages[one.number] for one in reception.arrivals if asked_at < one.at <= due_at]
    case = Case(Guarantee.RETAINED, "new subscriptions" if is_new else "repeated SUBSCRIBEs")
    if any(one.retain and one.number >= current.number for one in arrived):
        yield case
    elif not any(start <= subscribe.acknowledged_at and due_at <= end for start, end in reception.held()):
        return
    elif any(one.retain and may_replace(one, current) for one in arrived):
        yield case.excused(LATE_PUBLISH)
    elif any(one.number > current.number and one.sent_at < due_at < NEVER for one in values):
        yield case.excused("replaced during the read")
    else:
        yield case.violated(
            f"the value {current.described} is missing for the SUBSCRIBE of {reception.session.client}"
            f" at {asked_at:.1f} s",
            due_at,
        )


def _is_new(reception: Reception, subscribe: Change) -> bool:
    before = nextafter(subscribe.sent_at, 0)
    return reception.levels(before, before) == {UNSUBSCRIBED}


def _has_resubscribed(reception: Reception, start: float, end: float) -> bool:
    """Whether a persistent session subscribed in a period to a topic that it already had."""
    return reception.session.is_persistent and any(
        one.qos and one.sent_at < end and start < one.acknowledged_at and not _is_new(reception, one)
        for one in reception.changes
    )


def _is_stored(history: History, value: Message, at: float) -> bool:
    """A spooling edge that is offline acknowledges a value before the cluster has it."""
    return value.acknowledged_at < at and not (
        value.spooled_by and history.may_be_offline(value.spooled_by, value.sent_at, value.acknowledged_at)
    )


def _check_progress(reception: Reception) -> Iterator[Case]:
    case, receiver = Case(Guarantee.RETAINED, "values in order"), reception.session.receiver
    newest: dict[tuple[int, bool], Arrival] = {}
    for arrival in reception.arrivals:
        message = reception.messages[arrival.number]
        if not message.retain:
            if arrival.retain:
                yield case.violated(f"{message.described} had no RETAIN, but has it for {receiver(arrival)}")
            continue
        leader = newest.get(order := (arrival.connection, arrival.qos > 0), arrival)
        before = reception.messages[leader.number]
        if message.number >= before.number:
            newest[order] = arrival
            yield case
        elif may_replace(message, before):
            yield case.excused(LATE_PUBLISH)
        elif (
            leader.retain and not arrival.retain and _has_resubscribed(reception, message.sent_at, leader.at)
        ):
            yield case.excused("copy ahead of a persistent session's live messages")
        else:
            yield case.violated(f"the value {message.described} follows {before} for {receiver(arrival)}")
