"""MQTT's rules for strings and topic names, as conditions. They are null for a null input."""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from contracts.topics import MAX_TOPIC_BYTES


def is_mqtt_string(text: Column) -> Column:
    """Whether a string is UTF-8 of at most 65,535 bytes, without U+0000."""
    return (F.octet_length(text) <= MAX_TOPIC_BYTES) & F.is_valid_utf8(text) & ~text.contains("\0")


def is_topic_name(topic: Column) -> Column:
    """Whether a message may have this topic, as in `contracts.topics.validate_topic`."""
    return is_mqtt_string(topic) & (topic != "") & ~topic.contains("+") & ~topic.contains("#")
