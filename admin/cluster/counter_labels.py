"""What status and the console call a node's counters."""

from __future__ import annotations

from collections.abc import Mapping

LABELS = {
    "connections": "Network connections accepted",
    "connections_over_limit": "Connections closed: listener full",
    "connections_over_rate": "Connections closed: rate limit",
    "failed_handshakes": "Failed TLS or PROXY handshakes",
    "connects": "Clients accepted",
    "refused": "Clients rejected",
    "unauthorized": "Clients rejected: blocked or unauthenticated",
    "takeovers": "Clients disconnected: taken over",
    "takeovers_by_others": "Sessions taken over by other credentials",
    "protocol_errors": "Clients disconnected: protocol error",
    "deliveries_stalled": "Deliveries stalled: client does not acknowledge",
    "disconnected_slow": "Clients disconnected: queue full",
    "unauthorized_subscriptions": "Filters rejected: not authorized",
    "bytes_received": "Bytes received from clients",
    "bytes_sent": "Bytes sent to clients",
    "publishes": "Publishes received",
    "durable": "QoS 1 and 2 publishes stored in Kafka",
    "refused_publishes": "Publishes rejected: by Kafka, or invalid",
    "forbidden_publishes": "Publishes rejected: reserved topic",
    "unauthorized_publishes": "Publishes rejected: not authorized",
    "publishes_over_rate": "Publishes rejected: rate limit",
    "dropped_publishes": "Publishes dropped: Kafka stalled",
    "deliveries": "Messages sent or queued to clients",
    "dropped_slow": "Deliveries dropped: slow client",
    "dropped_over_rate": "Deliveries dropped: rate limit",
    "dropped_large": "Deliveries dropped: too large for the client",
    "dropped_expired": "Deliveries dropped: expired",
    "dropped_denied": "Deliveries dropped: not authorized",
    "dropped_unsubscribed": "Deliveries dropped: client unsubscribed",
    "dropped_taken_over": "Deliveries dropped: session taken over by other credentials",
    "dropped_disconnected": "Deliveries dropped: client disconnected",
    "dropped_session_ended": "Deliveries dropped: application's session ended",
    "dropped_retention": "Deliveries dropped: beyond an application's retention",
    "deleted_unread": "Records deleted by retention before a coordinator read them",
    "disk_refused": "Publishes rejected: disk nearly full",
    "retained_refused": "Publishes rejected: retained quota",
    "retained_copies": "Retained messages sent",
    "retained_put_right": "Retained messages rewritten in order",
    "delayed_accepted": "Delayed messages accepted",
    "delayed_refused": "Delayed messages rejected",
    "delayed_published": "Delayed messages published",
    "shared_deliveries": "Shared messages sent to a member",
    "application_shared_deliveries": "Shared messages sent to an application",
    "shared_parked": "Shared messages queued: members offline",
    "shared_returned": "Shared messages returned to their group",
    "shared_dropped": "Shared messages dropped",
    "shared_dropped_no_member": "Shared messages dropped: no member",
    "shared_dropped_unreachable": "Shared messages dropped: Kafka topic unavailable",
    "shared_dropped_sent": "Shared messages dropped: session ended during QoS 2",
    "routed_records": "Records read from the router",
    "repeated_records": "Records skipped: duplicate",
    "unwanted_records": "Records skipped: no subscriber",
    "poison_records": "Records skipped: malformed",
    "uplink_records": "Records read from edges",
    "inbox_records": "Records read from the inbox",
    "intake_rejected_records": "Edge and inbox records skipped: invalid",
    "fenced_connections": "Connections fenced: edge too slow",
    "expired_leases": "Edges lost: lease expired",
}
"""By the field of `Counters`, in the order of display."""


def labelled(counters: Mapping[str, int]) -> list[tuple[str, str]]:
    """Labels and values. Counters of a newer release come last, under their own names."""
    names = [name for name in LABELS if name in counters] + sorted(counters.keys() - LABELS.keys())
    return [(LABELS.get(name, name), f"{counters[name]:,}") for name in names]
