"""MQTT's rules for strings and topic names, as conditions. They are null for a null input."""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.topics import MAX_TOPIC_BYTES


def is_utf8(text: Column) -> Column:
    """Whether a string that was cast from bytes is valid UTF-8."""
    if hasattr(F, "is_valid_utf8"):
        return F.is_valid_utf8(text)
    # Spark 3.5. A regular expression works on a Java string, in which invalid bytes are replaced.
    return F.regexp_replace(text, "\\A", "") == text


def is_mqtt_string(text: Column) -> Column:
    """Whether a string is UTF-8 of at most 65,535 bytes, without U+0000."""
    return (F.octet_length(text) <= MAX_TOPIC_BYTES) & is_utf8(text) & ~text.contains("\0")


def stays_within_level(text: Column) -> Column:
    """Whether a string is one literal topic level, as in `sluicemq.formats.topics.stays_within_level`."""
    return is_topic_name(text) & ~text.contains("/") & ~text.startswith("$")


def is_topic_name(topic: Column) -> Column:
    """Whether a message may have this topic, as in `sluicemq.formats.topics.validate_topic`."""
    return is_mqtt_string(topic) & (topic != "") & ~topic.contains("+") & ~topic.contains("#")
