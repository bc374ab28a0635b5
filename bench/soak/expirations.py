"""Shortens the cycles in which Kafka and the store free space, so that a soak's disk is level within an hour."""

from redis import Redis

from admin.kafka_topics import topic_administration

_KEPT_MS = "600000"
_SEGMENTS = {"segment.ms": "60000"}
_COMPACTED = {
    "delete.retention.ms": _KEPT_MS,
    "min.compaction.lag.ms": "0",
    "min.cleanable.dirty.ratio": "0.05",
}


def shorten_expirations(kafka: str, store: str) -> None:
    """Let every topic keep messages, tombstones and markers for ten minutes; Kafka's own topics too."""
    with Redis.from_url(store) as server:
        server.config_set(
            "auto-aof-rewrite-min-size", "4mb"
        )  # its file takes hours to reach the default of 64 MiB
    with topic_administration(kafka) as administration:
        admin = administration.admin
        topics = admin.describe({*admin.names(), "__consumer_offsets", "__transaction_state"})
        admin.configure(
            {
                name: _SEGMENTS
                | (
                    _COMPACTED
                    if topic.effective["cleanup.policy"] == "compact"
                    else {"retention.ms": _KEPT_MS}
                )
                for name, topic in topics.items()
            }
        )
