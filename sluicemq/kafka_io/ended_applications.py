"""Follows `tbmq.sys.app.removed`: the Kafka topics of ended APPLICATIONs, which their owners are going to delete."""

import logging
from contextlib import suppress

from sluicemq.contracts import removal_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

_SECONDS = 2.0  # without an answer, on a quick Kafka; a proof waits for it

_log = logging.getLogger(__name__)


class EndedApplications:
    """Reads only what is new. Not thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._topics = topics
        # Past open transactions: a returning client can have its grant before the tombstone's commit marker is written.
        self._offsets = Offsets(kafka, committed=False, timeout=_SECONDS)
        self._ranges = RangeReader(kafka, timeout=_SECONDS)
        self._read_to: dict[int, int] = {}
        self._names: set[str] = set()

    def read(self) -> frozenset[str]:
        """The topics whose deletion is scheduled now. Empty if that is unknown, so it never has a live session's."""
        log = self._topics.removed_applications
        try:
            for partition, end in self._offsets.ends(log).items():
                if end < self._read_to.get(partition, 0):  # the topic was recreated
                    self._read_to = {}
                    self._names = set()
                    return frozenset()
                for record in self._ranges.latest(log, partition, self._read_to.get(partition, 0), end):
                    self._apply(record.key(), record.value())
                self._read_to[partition] = end
        except KafkaException as error:
            _log.info("Cannot read %s, so ended APPLICATIONs get markers too: %s", log, error.args[0].str())
            return frozenset()
        return frozenset(self._names)

    def _apply(self, key: bytes | None, value: bytes | None) -> None:
        with suppress(RecordError):
            client_id, due_at_ms = removal_record.decode(key, value)
            change = self._names.discard if due_at_ms is None else self._names.add
            change(self._topics.application(client_id))
