"""The time by which a sink deletes old data: its own clock, as far as Kafka's timestamps confirm it."""

import logging
import time
from collections.abc import Callable

from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

TOLERANCE_SECONDS = 600
"""How far the clock may be ahead of the newest record. Without clients, a running cluster still writes probes, markers
and reports at least once a minute."""
_TAIL = 8
"""Offsets to read at the end of a partition; some may be transaction markers, or come from a clock that is behind."""

_log = logging.getLogger(__name__)


def confirmed_time(kafka: Kafka, topic: str, is_cancelled: Callable[[], bool]) -> float:
    """The earlier of the clock and the topic's newest timestamp plus the tolerance. Warns if they disagree.

    Returns:
        Epoch seconds; 0 if the topic has no record, so that nothing counts as old.

    Raises:
        KafkaException: Kafka is unavailable.
    """
    now = time.time()
    newest = _newest_at(kafka, topic, now - TOLERANCE_SECONDS, is_cancelled)
    if not newest:
        _log.warning("%s has no recent record to check this machine's clock against; deleting nothing", topic)
        return 0
    if newest < now - TOLERANCE_SECONDS:
        _log.warning(
            "This machine's clock is ahead of the newest record of %s by %.0f s, so retention counts back from that"
            " record; if the cluster is running, synchronize its clocks",
            topic,
            now - newest,
        )
    elif newest > now + TOLERANCE_SECONDS:
        _log.warning(
            "This machine's clock is behind a record of %s by %.0f s; synchronize the cluster's clocks",
            topic,
            newest - now,
        )
    return min(now, newest + TOLERANCE_SECONDS)


def _newest_at(kafka: Kafka, topic: str, enough_at: float, is_cancelled: Callable[[], bool]) -> float:
    """The newest timestamp at the partitions' ends, or 0. Reads no further partition once one reaches `enough_at`."""
    offsets = Offsets(kafka, is_cancelled=is_cancelled)
    reader = RangeReader(kafka, is_cancelled=is_cancelled)
    starts = offsets.starts(topic)
    newest = 0.0
    for partition, end in offsets.ends(topic, starts).items():
        for record in reader.records(topic, partition, max(starts[partition], end - _TAIL), end):
            newest = max(newest, record.timestamp()[1] / 1_000)
        if newest >= enough_at:
            break
    return newest
