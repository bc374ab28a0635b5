"""Maps a node's counters to Prometheus metrics. All roles use the same names."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily

from sluicemq.telemetry.counters import Counters

PREFIX = "sluicemq_gateway_"


@dataclass(frozen=True)
class Counted:
    """One metric, made of one counter, or of several distinguished by a label."""

    name: str
    """Without prefix and `_total`."""
    help: str
    counters: str | Mapping[str, str]
    """A field of `Counters`; or label value → field."""
    label: str = ""


COUNTED = (
    Counted(
        "connections_accepted", "Network connections accepted, after TLS and PROXY headers.", "connections"
    ),
    Counted(
        "connections_refused",
        "Network connections ended before MQTT.",
        {
            "limit": "connections_over_limit",
            "rate": "connections_over_rate",
            "handshake": "failed_handshakes",
        },
        "reason",
    ),
    Counted(
        "connects_dropped",
        "Connects that ended without a CONNACK because the node was busy, stopping or cut off from Kafka.",
        {"turned_away": "connects_turned_away", "abandoned": "connects_abandoned"},
        "reason",
    ),
    Counted("clients_accepted", "MQTT connections accepted.", "connects"),
    Counted(
        "sessions_not_kept",
        "Requests for a persistent session in a cluster without a store.",
        "sessions_not_kept",
    ),
    Counted("clients_refused", "CONNECTs rejected.", "refused"),
    Counted(
        "clients_unauthorized",
        "Clients rejected as blocked or unauthenticated.",
        "unauthorized",
    ),
    Counted("clients_taken_over", "Connections ended by a newer one of the same client.", "takeovers"),
    Counted(
        "clients_disconnected_slow",
        "Clients disconnected because their queue overflowed.",
        "disconnected_slow",
    ),
    Counted(
        "deliveries_stalled",
        "Times that a client's deliveries stopped for an acknowledgement that it did not send.",
        "deliveries_stalled",
    ),
    Counted("protocol_errors", "Connections ended for a protocol violation.", "protocol_errors"),
    Counted(
        "mqtt_bytes",
        "Bytes of MQTT packets, without TLS and WebSocket framing.",
        {"received": "bytes_received", "sent": "bytes_sent"},
        "direction",
    ),
    Counted("publishes", "PUBLISH packets received from clients.", "publishes"),
    Counted("publishes_durable", "Publishes at QoS 1 and 2 that Kafka has acknowledged.", "durable"),
    Counted(
        "publishes_refused",
        "Publishes rejected, or dropped where MQTT has no negative acknowledgement.",
        {
            "invalid": "refused_publishes",
            "topic": "forbidden_publishes",
            "unauthorized": "unauthorized_publishes",
            "rate": "publishes_over_rate",
            "delay": "delayed_refused",
            "retained": "retained_refused",
            "disk": "disk_refused",
        },
        "reason",
    ),
    Counted("publishes_dropped", "Publishes at QoS 0 dropped while Kafka stalled.", "dropped_publishes"),
    Counted(
        "delayed_messages",
        "Delayed messages accepted, and published when due.",
        {"accepted": "delayed_accepted", "published": "delayed_published"},
        "event",
    ),
    Counted("routed_records", "Records read from this gateway's downlink.", "routed_records"),
    Counted(
        "routed_records_dropped",
        "Downlink or log records skipped.",
        {"repeated": "repeated_records", "unwanted": "unwanted_records", "poison": "poison_records"},
        "reason",
    ),
    Counted(
        "shared_messages",
        "Shared-subscription messages, by outcome.",
        {
            "delivered": "shared_deliveries",
            "parked": "shared_parked",
            "dropped": "shared_dropped",
            "returned": "shared_returned",
            "application": "application_shared_deliveries",
        },
        "outcome",
    ),
    Counted(
        "shared_messages_dropped",
        "Shared-subscription messages dropped.",
        {
            "no_member": "shared_dropped_no_member",
            "unreachable": "shared_dropped_unreachable",
            "sent_at_qos2": "shared_dropped_sent",
        },
        "reason",
    ),
    Counted(
        "sessions_refused", "CONNECTs refused because the session is another login's.", "sessions_refused"
    ),
    Counted("deliveries", "Messages sent to clients, or queued for them.", "deliveries"),
    Counted(
        "deliveries_dropped",
        "Messages that a client did not get.",
        {
            "slow": "dropped_slow",
            "rate": "dropped_over_rate",
            "too_large": "dropped_large",
            "expired": "dropped_expired",
            "denied": "dropped_denied",
            "unsubscribed": "dropped_unsubscribed",
            "disconnected": "dropped_disconnected",
            "session_ended": "dropped_session_ended",
            "retention": "dropped_retention",
        },
        "reason",
    ),
    Counted(
        "retained_copies",
        "Retained messages sent to new subscriptions, or queued for sessions.",
        "retained_copies",
    ),
    Counted(
        "retained_put_right",
        "Retained messages appended again because an older one was written after them.",
        "retained_put_right",
    ),
    Counted(
        "retained_not_stored",
        "Messages published without RETAIN because the quota was used up.",
        "retained_not_stored",
    ),
    Counted(
        "records_deleted_unread",
        "Offsets that retention deleted before a coordinator read them.",
        "deleted_unread",
    ),
    Counted("subscriptions_unauthorized", "Filters that a client may not use.", "unauthorized_subscriptions"),
    Counted("subscriptions_over_quota", "Filters rejected by a client's quotas.", "subscriptions_over_quota"),
    Counted(
        "intake_records",
        "Records read from edges' uplinks and from the inbox.",
        {"uplink": "uplink_records", "inbox": "inbox_records"},
        "source",
    ),
    Counted(
        "intake_rejected_records", "Invalid uplink and inbox records, skipped.", "intake_rejected_records"
    ),
    Counted(
        "fenced_connections",
        "Connections whose edge did not release their session in time.",
        "fenced_connections",
    ),
    Counted("expired_leases", "Edges declared lost because their lease expired.", "expired_leases"),
)
"""Each field of `Counters` appears exactly once."""


def families(counters: Counters) -> Iterator[CounterMetricFamily]:
    """The current values."""
    numbers = counters.as_dict()
    for counted in COUNTED:
        name = PREFIX + counted.name
        if isinstance(counted.counters, str):
            yield CounterMetricFamily(name, counted.help, value=numbers[counted.counters])
            continue
        family = CounterMetricFamily(name, counted.help, labels=[counted.label])
        for value, field in counted.counters.items():
            family.add_metric([value], numbers[field])
        yield family
