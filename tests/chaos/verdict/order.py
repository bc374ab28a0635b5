"""Checks that each session gets the first copies of a topic's messages in order. QoS 0 has its own order.

Messages with RETAIN also keep their order across QoS.
"""

from bisect import bisect_right, insort
from collections.abc import Iterator, Sequence

from tests.chaos.history import Arrival, Connection, Message
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.queues import appended_from
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.repeats import resends
from tests.chaos.verdict.subscriptions import Reception

_WRITTEN = 1.0
"""Seconds in which a healthy gateway has written a publish."""


def check_order(evidence: Evidence) -> Iterator[Case]:
    """Check all sessions outside share groups."""
    for subscriber in evidence.subscribers:
        for reception in () if subscriber.is_member else subscriber.receptions:
            yield from _check_topic(evidence, subscriber, reception)
            yield from _check_values(evidence, subscriber, reception)


def _check_topic(evidence: Evidence, subscriber: Subscriber, reception: Reception) -> Iterator[Case]:
    case, messages, seen = Case(Guarantee.ORDER, reception.kind), reception.messages, set()
    client = subscriber.session.client
    at_qos_0: list[int] = []
    above_qos_0: list[int] = []
    for arrival in reception.live:
        if arrival.number in seen:
            continue
        seen.add(arrival.number)
        message, numbers = messages[arrival.number], above_qos_0 if arrival.qos else at_qos_0
        ahead = [messages[number] for number in numbers[bisect_right(numbers, arrival.number) :]]
        insort(numbers, arrival.number)
        if not ahead:
            yield case
            continue
        causes = []
        if not (overtaking := list(filter(message.precedes, ahead))):
            excuse = Excuse.SPOOLED if message.spooled_by else Excuse.DUE_TOGETHER
            bound = sum(not earlier.precedes(ahead[0]) for earlier in messages[: ahead[0].number])
            if not message.spooled_by or _was_out_of_reach(evidence, message, ahead[0].acknowledged_at):
                causes = [Cause(excuse, f"the publish of {ahead[0]}, for {client}", ahead[0].sent_at, bound)]
        elif all(_may_pass_offline(evidence, message, later) for later in overtaking):
            first = overtaking[0]
            bound = sum(_may_pass_offline(evidence, earlier, first) for earlier in messages[: first.number])
            event = f"the publish of {first}, for {client}"
            causes = [Cause(Excuse.OFFLINE_EDGE, event, first.sent_at, bound)]
        elif message.qos == 0:
            causes = _on_the_wire(evidence, messages, message, overtaking, client)
        elif evidence.health.may_follow(message, ahead[-1]) and not _was_assured(
            subscriber, reception, message, arrival
        ):
            causes = resends(message, client, Excuse.SECOND_COPY)
        receiver = subscriber.session.receiver(arrival)
        yield case.violated(f"{message.described} is late for {receiver}, after #{ahead[-1].number}").unless(
            *causes
        )


def _on_the_wire(
    evidence: Evidence, messages: Sequence[Message], late: Message, overtaking: Sequence[Message], client: str
) -> list[Cause]:
    """A request that a gateway had made when it failed reaches Kafka whenever the network delivers it."""
    node = late.sent_through[-1]
    if evidence.history.nodes[node].is_edge or any(node in later.sent_through for later in overtaking):
        return []
    causes = []
    for failure in evidence.history.failures:
        since = failure.began_at - _WRITTEN
        is_passed_meanwhile = all(later.sent_at <= failure.over_at for later in overtaking)
        if failure.component == node and since < late.sent_at <= failure.began_at and is_passed_meanwhile:
            bound = sum(since < message.sent_at <= failure.began_at for message in messages)
            causes.append(Cause.of_failure(Excuse.ON_THE_WIRE, failure, f"{late.topic} at {client}", bound))
    return causes


def _was_out_of_reach(evidence: Evidence, spooled: Message, until: float) -> bool:
    """An edge that has its link reports a connection's end after its messages, and the next CONNACK waits for that."""
    return bool(evidence.health.outages(spooled.sent_at, until, spooled.sent_through[-1]))


def _may_pass_offline(evidence: Evidence, older: Message, newer: Message) -> bool:
    """Whether a publisher left a message in an edge's uplink, and moved to an edge that was offline.

    That one has accepted it without the cluster, so nobody could make the newer message wait.
    """
    is_in_uplink = (
        evidence.history.nodes[older.sent_through[-1]].is_edge and newer.sent_at < older.delivered_at
    )
    if not is_in_uplink or newer.spooled_by is None or newer.spooled_by in older.sent_through:
        return False
    return any(map(evidence.health.offline_at_connect, _connections_of(evidence, newer)))


def _connections_of(evidence: Evidence, message: Message) -> Iterator[Connection]:
    """Those on which it can have been sent."""
    publisher = evidence.history.publishers.get(message.topic)
    for session in (session for session in evidence.history.sessions if session.client == publisher):
        for connection in session.connections:
            if connection.accepted_at <= message.acknowledged_at and message.sent_at <= connection.ended_at:
                yield connection


def _check_values(evidence: Evidence, subscriber: Subscriber, reception: Reception) -> Iterator[Case]:
    """No value follows a newer one at another QoS, if it was published while its connection had the subscription."""
    case, session, messages = (
        Case(Guarantee.ORDER, "values across QoS"),
        subscriber.session,
        reception.messages,
    )
    newest: dict[tuple[int, bool], Message] = {}
    for arrival in reception.live:
        message, has_qos = messages[arrival.number], arrival.qos > 0
        if not message.retain:
            continue
        ahead = newest.get((arrival.connection, not has_qos))
        newest[arrival.connection, has_qos] = message
        is_connected = session.connections[arrival.connection].accepted_at < message.sent_at
        if ahead is None or not is_connected or len(reception.levels(message.sent_at, arrival.at)) > 1:
            continue
        if ahead.number <= message.number or evidence.health.may_follow(message, ahead):
            yield case
        else:
            yield case.violated(
                f"the value {message.described} follows {ahead} for {session.receiver(arrival)}"
            )


def _was_assured(subscriber: Subscriber, reception: Reception, message: Message, arrival: Arrival) -> bool:
    """Whether the message's first copy had to arrive, so that this arrival is no later one."""
    return (
        not message.expiry
        and min(reception.levels(message.sent_at, arrival.at)) > 0
        and any(start < message.sent_at and arrival.at <= end for start, end in reception.held())
        and not subscriber.queue.dropping(appended_from(message), message.routed_at, arrival.at)
    )
