"""Records that retention has deleted before a reader got to them (I23). A consumer skips them silently."""

import logging

from sluicemq.kafka_io.offsets import Offsets

log = logging.getLogger(__name__)

_MARKERS_IN_A_ROW = 4


def may_be_gap(position: int, next_offset: int) -> bool:
    """Whether a reader has jumped further than transaction markers explain. Retention deletes whole segments."""
    return next_offset > position + _MARKERS_IN_A_ROW


def deleted_unread(offsets: Offsets, topic: str, partition: int, position: int) -> int:
    """Log and return how many offsets from a position on are gone; raises `KafkaException`."""
    return report_gap(topic, partition, position, offsets.starts(topic, [partition])[partition])


def report_gap(topic: str, partition: int, position: int, start: int) -> int:
    """The same for a known start of the log. Markers take offsets too, so it is an upper bound of the messages."""
    if start <= position:
        return 0
    log.warning(
        "Retention deleted up to %d unread records of %s partition %d", start - position, topic, partition
    )
    return start - position
