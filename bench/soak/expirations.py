"""Shortens Kafka's expirations, so that a soak's first hour fills its disk as weeks would."""

from __future__ import annotations

from admin.kafka_topics import topic_administration

_KEPT_MS = "600000"
_SEGMENTS = {"segment.ms": "60000"}
_COMPACTED = {
    "delete.retention.ms": _KEPT_MS,
    "min.compaction.lag.ms": "0",
    "min.cleanable.dirty.ratio": "0.05",
}


def shorten_expirations(kafka: str) -> None:
    """Let every topic keep messages, tombstones and markers for ten minutes; Kafka's own topics too."""
    with topic_administration(kafka) as administration:
        admin = administration.admin
        topics = admin.describe({*admin.names(), "__consumer_offsets", "__transaction_state"})
        admin.configure(
            {
                name: _SEGMENTS
                | (_COMPACTED if one.effective["cleanup.policy"] == "compact" else {"retention.ms": _KEPT_MS})
                for name, one in topics.items()
            }
        )
