"""Checks that a resumed session's queued messages precede the answers to its client's later packets (I15)."""

from collections.abc import Iterator

from tests.chaos.history import Arrival, Connection
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.health import RECENT
from tests.chaos.verdict.receivers import Evidence, Subscriber
from tests.chaos.verdict.subscriptions import Reception

_SHORTEST_WAIT = 2.0
"""Seconds. A node lets packets pass a queue that does not move, but never sooner. A later answer proves nothing."""


def check_initial_messages(evidence: Evidence) -> Iterator[Case]:
    """Check all sessions outside share groups. A spooling edge answers without the cluster, so it is left out."""
    for subscriber in evidence.subscribers:
        for index, connection in enumerate(subscriber.session.connections):
            spools = evidence.history.nodes[connection.node].spools
            if connection.session_present and not spools and not subscriber.is_member:
                yield from _check_connection(evidence, subscriber, index)


def _check_connection(evidence: Evidence, subscriber: Subscriber, index: int) -> Iterator[Case]:
    session, case = subscriber.session, Case(Guarantee.ORDER, "queue before answers")
    connection = session.connections[index]
    until = min(connection.ended_at, connection.opened_at + _SHORTEST_WAIT)
    change = next((change for change in session.changes if change.sent_at >= connection.accepted_at), None)
    if change is None or change.acknowledged_at >= until:
        return
    for reception in subscriber.receptions:
        for arrival in reception.live:
            if arrival.connection != index or not _was_queued(evidence, reception, arrival, connection):
                continue
            if arrival.at <= change.acknowledged_at:
                yield case
                continue
            yield case.violated(
                f"{reception.messages[arrival.number].described} was queued, and reached {session.receiver(arrival)},"
                f" after the answer to a packet of {change.sent_at:.1f} s"
            )


def _was_queued(evidence: Evidence, reception: Reception, arrival: Arrival, connection: Connection) -> bool:
    """Whether the session's log certainly had this delivery before the CONNECT."""
    message = reception.messages[arrival.number]
    is_only_copy = message.max_copies == 1 and reception.first_at[arrival.number] == arrival.at
    queued_at = evidence.health.cluster.after(message.routed_at, RECENT)
    return arrival.qos > 0 and is_only_copy and queued_at < connection.opened_at
