"""Checks that every publish is accepted, and that every delivery is one that its receiver may get."""

from collections.abc import Iterator

from tests.chaos.history import CLOCK_ERROR, GATEWAY, KAFKA, NEVER, Arrival, Message, Session
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.queues import appended_from, most_copies
from tests.chaos.verdict.receivers import Evidence
from tests.chaos.verdict.subscriptions import Reception


def check_acknowledgements(evidence: Evidence) -> Iterator[Case]:
    """Every publish is accepted, and then reaches somebody. Each topic needs a lasting subscriber."""
    for messages in evidence.history.published.values():
        for message in (message for message in messages if message.qos):
            case = Case(Guarantee.ACKNOWLEDGEMENTS, "from a spool" if message.spooled_by else "from Kafka")
            if message.rejection is not None:
                yield case.violated(f"{message.described} was rejected with {message.rejection:#04x}")
            elif message.acknowledged_at == NEVER:
                yield case.violated(f"{message.described} was never acknowledged", NEVER)
            elif message.delivered_at == NEVER and not message.expiry:
                yield case.violated(f"{message.described} was acknowledged and reached nobody", NEVER)
            else:
                yield case


def check_refusals(evidence: Evidence) -> Iterator[Case]:
    """What was accepted before a bad packet is answered. Otherwise its publisher sends it again, perhaps for ever."""
    history, case = evidence.history, Case(Guarantee.ACKNOWLEDGEMENTS, "before a bad packet")
    refused = [
        (session.client, connection)
        for session in history.sessions
        for connection in session.connections
        if connection.bad_packet_at < connection.ended_at < NEVER
    ]
    copies = most_copies(history) if refused else {}
    for client, connection in refused:
        # After a failure, the answer may be lost for another reason.
        if evidence.health.outages(
            connection.opened_at, connection.ended_at, connection.node, (GATEWAY, KAFKA)
        ):
            continue
        topics = (topic for topic, publisher in history.publishers.items() if publisher == client)
        for message in (message for topic in topics for message in history.published[topic]):
            if not connection.opened_at < message.sent_at < connection.bad_packet_at:
                continue
            is_unanswered = message.acknowledged_at > connection.ended_at
            if is_unanswered and copies[message.topic, message.number] >= message.max_copies > 1:
                yield case.violated(
                    f"{message.described} was published twice: {client} had no answer when its connection was"
                    f" closed for a later packet, at {connection.ended_at:.1f} s"
                )
            else:
                yield case


def check_deliveries(evidence: Evidence) -> Iterator[Case]:
    """Every delivery is intact, has a QoS that a subscription allowed, and is neither early nor expired."""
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
        elif _had_expired(message, reception.session, arrival):
            yield case.violated(f"{message.described} reached {receiver(arrival)}, although it had expired")
        else:
            yield case


def _had_expired(message: Message, session: Session, arrival: Arrival) -> bool:
    """Only a delivery that has begun may be completed later [MQTT-3.3.2-5].

    Each copy of a resent message has its own life, which begins when its node reads it.
    """
    expired_at = message.acknowledged_at + message.expiry + CLOCK_ERROR
    is_first_attempt = message.expiry > 0 and message.max_copies == 1 and not arrival.dup
    return is_first_attempt and expired_at < session.connections[arrival.connection].opened_at
