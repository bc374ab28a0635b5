"""Checks that every publish is accepted, and that every delivery is one that its receiver may get."""

from __future__ import annotations

from collections.abc import Iterator

from bench.chaos.history import NEVER
from bench.chaos.verdict.cases import Case, Guarantee
from bench.chaos.verdict.queues import appended_from
from bench.chaos.verdict.receivers import Evidence
from bench.chaos.verdict.subscriptions import Reception


def check_acknowledgements(evidence: Evidence) -> Iterator[Case]:
    """Every publish is accepted, and then reaches somebody. Each topic needs a lasting subscriber."""
    for messages in evidence.history.published.values():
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


def check_deliveries(evidence: Evidence) -> Iterator[Case]:
    """Every delivery is intact, has a QoS that a subscription allowed, and is not early."""
    case = Case(Guarantee.SUBSCRIPTIONS, "deliveries")
    for subscriber in evidence.subscribers:
        for arrival in subscriber.session.arrivals:
            if arrival.number < 0:
                receiver = subscriber.session.receiver(arrival)
                yield case.violated(f"{receiver} received a payload that nobody published on {arrival.topic}")
        for reception in subscriber.receptions:
            yield from _check_permitted(reception, case)


def _check_permitted(reception: Reception, case: Case) -> Iterator[Case]:
    receiver = reception.session.receiver
    for arrival in reception.arrivals:
        message = reception.messages[arrival.number]
        allowed = {min(level, message.qos) for level in reception.levels(message.sent_at, arrival.at)}
        if arrival.qos not in allowed:
            yield case.violated(
                f"{message.described} reached {receiver(arrival)} without a subscription for QoS {arrival.qos}"
            )
        elif arrival.at < appended_from(message):
            yield case.violated(f"{message.described} reached {receiver(arrival)}, before its delay ended")
        else:
            yield case
