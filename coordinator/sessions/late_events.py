"""Rules for the events of a node that was cut off while its client continued elsewhere. Pure."""

from coordinator.sessions.effects import Effect, Subscribe
from sluicemq.contracts.session_event import APPLICATION, ConnectRequested, Subscription
from sluicemq.contracts.session_record import CONNECTED, SessionRecord
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from sluicemq.formats.topics import is_exclusive

LATE_MS = 2_000
"""A younger CONNECT is ordered by the log alone, so clock skew below this rejects no client. Nodes adjust their
time to Kafka's (`sluicemq.kafka_io.clock_vote`), which keeps the skew far below it."""


def is_superseded(connect: ConnectRequested, session: SessionRecord, now_ms: int) -> bool:
    """Whether a CONNECT was delayed, and its client has since connected to another node."""
    if now_ms - connect.received_at_ms <= LATE_MS:
        return False
    return _has_connected_elsewhere(session, connect.node, connect.received_at_ms)


def may_be_abandoned(connect: ConnectRequested, session: SessionRecord) -> bool:
    """Whether a CONNECT may have been overtaken by its client's next attempt at another node.

    It would take over that connection, cancel its delayed will, or with Clean Start discard its session. Clocks cannot
    order two attempts that are so close together. But their node knows whether the client still waits.
    """
    if not connect.may_repeat:
        return False
    tolerance_ms = LATE_MS if session.state == CONNECTED else 0
    return _has_connected_elsewhere(session, connect.node, connect.received_at_ms - tolerance_ms)


def _has_connected_elsewhere(session: SessionRecord, node: str, since_ms: int) -> bool:
    if session.node != node and session.connected_at_ms > since_ms:
        return True
    pending = session.pending
    return pending is not None and pending.node != node and pending.received_at_ms > since_ms


def restored(client_id: str, session: SessionRecord, subscription: Subscription) -> list[Effect]:
    """Write a subscription again that a late tombstone has deleted. For a connected client, its node does that."""
    kind = APPLICATION_KIND if session.client_type == APPLICATION else DEVICE_KIND
    needs_node = is_exclusive(subscription.filter) or (
        kind == APPLICATION_KIND and is_group(subscription.filter)
    )
    if session.state == CONNECTED or needs_node:
        return []
    return [Subscribe(client_id, session.node, subscription, kind)]
