"""The session sink without Spark: it reads the persisted log, and passes it to the sink's own folding."""

import time
from contextlib import suppress

import pyarrow as pa

from sinks.persisted.folding import FoldTask, fold_partitions
from sinks.persisted.store import StoreSettings
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import sharing_in
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.version_check import check_version
from tests.simulation import store
from tests.sinks.persisted.rows import SCHEMA


class Sink:
    def __init__(self, kafka, limits, interval):
        """`interval` is in seconds."""
        topics, self._interval = KafkaTopics(), interval
        self._topic, self._settings = (
            topics.persisted,
            StoreSettings(store.URL, limits=limits),
        )
        self._offsets, self._ranges = Offsets(kafka), RangeReader(kafka)
        self._kafka, self._topics, self._sharing = kafka, topics, None
        self._positions = {}

    def run(self, ready):
        while self._sharing is None:
            try:
                self._sharing = sharing_in(check_version(self._kafka, self._topics).settings)
            except KafkaNotReadyError:
                time.sleep(self._interval)
        ready()
        while True:
            time.sleep(self._interval)
            with suppress(KafkaException):
                for partition, end in self._offsets.ends(self._topic).items():
                    self._store(partition, end)

    def _store(self, partition, end):
        """After a failure the position stays, and the next batch tries again."""
        records = list(self._ranges.records(self._topic, partition, self._positions.get(partition) or 0, end))
        if records:
            starts = self._offsets.starts(self._topic, [partition])
            task = FoldTask(self._settings, self._positions, sharing=self._sharing, log_starts=starts)
            [outcome] = fold_partitions(iter([_as_rows(records)]), task)
            self._positions[partition] = outcome["next_offset"][0].as_py()


def _as_rows(records):
    columns = zip(
        *((row.partition(), row.offset(), row.key(), row.value(), row.headers()) for row in records),
        strict=True,
    )
    arrays = [pa.array(column, field.type) for column, field in zip(columns, SCHEMA, strict=True)]
    return pa.RecordBatch.from_arrays(arrays, schema=SCHEMA)
