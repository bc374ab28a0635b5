"""A node's counters. The field names are public: they appear in `$SYS` topics, status records and history."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from typing import Literal

from sluicemq.telemetry.drop_ranking import DropRanking
from sluicemq.telemetry.refusals import Refusals

DROPPED = (
    "dropped_publishes",
    "refused_publishes",
    "forbidden_publishes",
    "unauthorized_publishes",
    "delayed_refused",
    "retained_refused",
    "disk_refused",
    "publishes_over_rate",
    "dropped_slow",
    "dropped_over_rate",
    "dropped_large",
    "dropped_expired",
    "dropped_denied",
    "dropped_unsubscribed",
    "dropped_disconnected",
    "dropped_session_ended",
    "dropped_retention",
    "shared_dropped_no_member",
    "shared_dropped_unreachable",
    "shared_dropped_sent",
    "intake_rejected_records",
    "deleted_unread",
)
"""The counters of messages that were dropped or rejected. No two count the same message."""


@dataclass(slots=True)
class Counters:
    """Totals since the process started. Each has one writer: the event loop, or its component's thread."""

    connections: int = 0
    """TCP connections accepted, after any TLS handshake and PROXY header."""
    connections_over_limit: int = 0
    """TCP connections closed because their listener was full, or the process had no descriptor to spare."""
    connections_over_rate: int = 0
    """TCP connections closed because their address exceeded its connection rate."""
    failed_handshakes: int = 0
    """TCP connections whose TLS handshake or PROXY header failed or timed out."""
    connects_turned_away: int = 0
    """Clients closed without a CONNACK because the node was busy, stopping or cut off from Kafka."""
    sessions_not_kept: int = 0
    """CONNECTs that asked for a persistent session, and got a clean one because the cluster has no store."""
    connects_abandoned: int = 0
    """Clients that left while they waited for their turn."""
    connects: int = 0
    """MQTT connections accepted."""
    refused: int = 0
    """CONNECTs rejected."""
    unauthorized: int = 0
    """Of these, clients that are blocked or did not authenticate in time."""
    takeovers: int = 0
    """Connections ended by a newer one of the same client."""
    protocol_errors: int = 0
    """Connections ended for a protocol violation."""
    bytes_received: int = 0
    """Bytes of MQTT packets from clients, without TLS and WebSocket framing."""
    bytes_sent: int = 0
    """The same to clients."""
    publishes: int = 0
    """PUBLISH packets received."""
    durable: int = 0
    """QoS 1 and 2 publishes acknowledged by Kafka."""
    refused_publishes: int = 0
    """Publishes rejected by Kafka, or for an invalid payload format."""
    forbidden_publishes: int = 0
    """Publishes to reserved topics."""
    unauthorized_publishes: int = 0
    """Publishes denied by authorization rules."""
    publishes_over_rate: int = 0
    """Publishes above the client's or the total rate limit."""
    delayed_accepted: int = 0
    """Delayed publishes accepted."""
    delayed_refused: int = 0
    """Delayed publishes with an invalid interval or topic, above the quota, or while they are switched off."""
    delayed_published: int = 0
    """Delayed messages published when due."""
    dropped_publishes: int = 0
    """QoS 0 publishes dropped while Kafka stalled."""
    routed_records: int = 0
    """Records read from this node's downlink."""
    repeated_records: int = 0
    """Of these, duplicates."""
    unwanted_records: int = 0
    """Of these, records whose filter has no local subscriber any more."""
    shared_deliveries: int = 0
    """Shared-subscription messages dispatched to a member."""
    shared_parked: int = 0
    """Those parked until a member reconnects."""
    shared_dropped: int = 0
    """Those dropped, for one of the next three reasons."""
    shared_dropped_no_member: int = 0
    """No member could receive or queue them."""
    shared_dropped_unreachable: int = 0
    """The Kafka topic that they had to go to was unavailable or removed."""
    shared_dropped_sent: int = 0
    """They were, or may have been, sent at QoS 2 to a member whose session ended before it confirmed them."""
    shared_returned: int = 0
    """Those returned to the group because their member had left."""
    application_shared_deliveries: int = 0
    """Those dispatched to a persistent APPLICATION."""
    poison_records: int = 0
    """Malformed Kafka records, skipped."""
    deliveries: int = 0
    """Messages sent to clients, or queued for them."""
    retained_copies: int = 0
    """Retained messages sent to new subscriptions, or queued for persistent sessions."""
    retained_put_right: int = 0
    """Retained messages appended again because an older one was written after them."""
    retained_refused: int = 0
    """Publishes rejected by the quota of retained messages."""
    disk_refused: int = 0
    """Publishes rejected because the disk was below its reserve."""
    retained_not_stored: int = 0
    """Messages above that quota that could not be rejected, and were published without RETAIN."""
    unauthorized_subscriptions: int = 0
    """Filters denied by authorization rules, or by the list of denied filters."""
    subscriptions_over_quota: int = 0
    """Filters rejected by a client's subscription quotas."""
    dropped_slow: int = 0
    """QoS 0 deliveries dropped because the client's socket was full."""
    dropped_over_rate: int = 0
    """QoS 0 deliveries above the client's or the total rate limit."""
    dropped_large: int = 0
    """Deliveries larger than the client's Maximum Packet Size."""
    dropped_expired: int = 0
    """Deliveries whose Message Expiry Interval had passed."""
    dropped_denied: int = 0
    """Deliveries of a topic that the client's rules withhold."""
    dropped_unsubscribed: int = 0
    """Messages in a persistent session's log whose subscription has ended."""
    sessions_refused: int = 0
    """CONNECTs whose client id has a persistent session of another login."""
    dropped_disconnected: int = 0
    """Deliveries that were still unsent when a connection ended, and that no session keeps."""
    dropped_session_ended: int = 0
    """Unacknowledged messages of APPLICATION sessions that have ended. The sink counts those of DEVICEs."""
    dropped_retention: int = 0
    """Records of an APPLICATION's Kafka topic that retention deleted before the client got them."""
    deliveries_stalled: int = 0
    """Times that a client's deliveries have stopped for an acknowledgement that it has not sent."""
    disconnected_slow: int = 0
    """Clients disconnected because their queue of QoS 1 and 2 messages overflowed."""
    uplink_records: int = 0
    """Records read from the uplinks of remote edges."""
    inbox_records: int = 0
    """Records read from `tbmq.msg.inbox`."""
    intake_rejected_records: int = 0
    """Invalid uplink and inbox records, skipped."""
    deleted_unread: int = 0
    """Offsets of the inbox, of uplinks and of share groups' topics that retention deleted before they were read."""
    fenced_connections: int = 0
    """Connections that lost their session because their edge did not release it in time."""
    expired_leases: int = 0
    """Edges declared lost because their lease expired."""
    ranking: DropRanking = field(default_factory=DropRanking, compare=False, repr=False)
    """Whose messages were dropped."""
    refusals: Refusals = field(default_factory=Refusals, compare=False, repr=False)
    """Whose filters and publishes were refused."""

    def drop(self, counter: str, name: str, count: int = 1) -> None:
        """Count messages of a client or a share group in one of `DROPPED`."""
        setattr(self, counter, getattr(self, counter) + count)
        self.ranking.add(name, counter, count)

    def count_deleted(self, records: int) -> None:
        """Add to `deleted_unread`."""
        self.deleted_unread += records

    def drop_shared(self, reason: Literal["no_member", "unreachable", "sent"], groups: Iterable[str]) -> None:
        """Count one dropped message for each share group given, by reason and in total."""
        for group in groups:
            self.drop(f"shared_dropped_{reason}", group)
            self.shared_dropped += 1

    def as_dict(self) -> dict[str, int]:
        """All counters by name."""
        return {counter.name: getattr(self, counter.name) for counter in fields(self) if counter.compare}


def dropped(counters: Mapping[str, int]) -> int:
    """The messages dropped or rejected in either direction."""
    return sum(counters.get(name, 0) for name in DROPPED)
