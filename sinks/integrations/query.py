"""One run of an integration's query. It moves the position only after Kafka has the whole batch (I20)."""

import json
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from pyspark.sql import DataFrame, Observation, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias
from pyspark.sql.streaming.query import StreamingQuery

from sinks.errors import SinkError
from sinks.integrations.positions import SCRATCH, StoredPosition
from sinks.integrations.records import DIVERTED, RECORD, Limits, encode_for_inbox, encode_for_kafka
from sinks.log import stream_log
from sinks.running import SparkSettings
from sluicemq.columns.publishing import PROBLEM
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_sizes import packet_limit
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_config.sink import sink_options
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.integration_topic import IntegrationTopic
from sluicemq.kafka_io.topics import create_topics
from sluicemq.telemetry.disk_reserve import DiskReserve
from sluicemq.telemetry.integrations import IntegrationStats

SPARK_SETTINGS: SparkSettings = {
    # The newer Kafka writer is part of the plan whose rows an observation counts.
    "spark.sql.sources.useV1SourceList": "",
    # A restarted query must write behind what its predecessor has left in the producer.
    "spark.kafka.producer.cache.timeout": "3650d",
    # Otherwise each query has its own class loader, and compiles the same code again.
    "spark.sql.artifact.isolation.enabled": "false",
}
_FOREVER_MS = str(2**31 - 1)
_BUFFER_BYTES = 4 << 20  # beyond one record; each dead target keeps this much of the heap
_FETCH_BYTES = 256 << 10  # the heap has a fetch for each partition of each integration
_FINISH_SECONDS = 3.0


@dataclass(frozen=True)
class Context:
    """What all integrations of a job share."""

    kafka: KafkaConnection
    topics: KafkaTopics
    checkpoint: Path
    reserve: DiskReserve | None = None


class Query:
    """Copies one topic to another, from the stored position."""

    def __init__(
        self,
        context: Context,
        table: ToKafka | FromKafka,
        target: IntegrationTopic,
        position: StoredPosition,
        stats: IntegrationStats,
    ) -> None:
        """Check the topics that it writes, and look up their limits. Raises `KafkaIOError`."""
        self._context = context
        self._table = table
        self._target = target
        self._position = position
        self._stats = stats
        self._diverted = IntegrationTopic(context.kafka, context.topics.of_diverted().name)
        create_topics(context.kafka, [context.topics.of_diverted()])
        target.check(is_written=True)
        if isinstance(table, ToKafka):
            limit = min(table.max_record_bytes or target.record_limit(), LARGEST_RECORD_BYTES)
        else:
            limit = packet_limit(IntegrationTopic(context.kafka, context.topics.publishes).record_limit())
        self._limits = Limits(limit, self._diverted.record_limit())
        self._in_batch = threading.Lock()
        self._is_ending = False
        self.has_written = False
        """Whether a batch has succeeded. The first one runs even without records."""
        self.writing: tuple[IntegrationTopic, float] | None = None
        """The topic that a batch waits for, and since which `time.monotonic`."""
        self.failure: Exception | None = None
        """What has failed a batch; the query's own error hides it in a traceback."""

    @contextmanager
    def running(self, spark: SparkSession, source: IntegrationTopic) -> Iterator[StreamingQuery]:
        """Run it while the block does."""
        table = self._table
        name = self._stats.name
        offsets = self._position.current.offsets
        records = stream_log(spark, source.kafka, source.name, offsets, table.batch_size, _FETCH_BYTES)
        if isinstance(table, ToKafka):
            rows = encode_for_kafka(records, name, table, self._limits)
        else:
            rows = encode_for_inbox(records, name, table, self._limits)
        scratch = self._context.checkpoint / SCRATCH
        with tempfile.TemporaryDirectory(prefix="query-", dir=scratch, ignore_cleanup_errors=True) as folder:
            query = (
                rows.writeStream.option("checkpointLocation", f"file:{folder}")
                .foreachBatch(
                    lambda batch, number: self._run_batch(batch, Path(folder, "offsets", str(number)))
                )
                .trigger(processingTime=f"{table.interval_ms} milliseconds")
                .start()
            )
            try:
                yield query
            finally:
                self._is_ending = True
                if self._in_batch.acquire(timeout=_FINISH_SECONDS):  # an interrupted batch is repeated
                    self._in_batch.release()
                query.stop()

    def _run_batch(self, rows: DataFrame, offset_log: Path) -> None:
        with self._in_batch:
            if self._is_ending:
                return
            try:
                reserve = self._context.reserve
                if isinstance(self._table, FromKafka) and reserve and (failure := reserve.failure()):
                    raise SinkError(f"Its records wait: {failure.reason}.")
                # Spark logs a batch's end before it runs it, and tells the function nothing but its number.
                (ends,) = json.loads(offset_log.read_text().splitlines()[-1]).values()
                # Without a shuffle, each source partition stays in one task, and so in order.
                self._deliver(rows.coalesce(self._table.tasks))
                offsets = {int(partition): end for partition, end in ends.items()}
                self._position.store(replace(self._position.current, at_ms=epoch_ms(), offsets=offsets))
                self.has_written = True
            except Exception as error:
                self.failure = error
                raise

    def _deliver(self, rows: DataFrame) -> None:
        counts = Observation()
        is_valid = F.col(PROBLEM).isNull()
        counted = rows.observe(counts, F.count_if(is_valid), F.count(PROBLEM), F.max(PROBLEM))
        self._write(counted.where(is_valid).select(*RECORD), self._target, self._limits.delivered)
        forwarded, diverted, reason = counts.get.values()
        if diverted:  # reads the batch again, which is cheaper than keeping every batch
            self._write(rows.where(~is_valid).select(f"{DIVERTED}.*"), self._diverted, self._limits.diverted)
            self._stats.note(f"A record was diverted to {self._diverted.name}, because {reason}.")
        self._stats.forwarded += forwarded
        self._stats.dead_letters += diverted

    def _write(self, records: DataFrame, topic: IntegrationTopic, limit: int) -> None:
        options = sink_options(topic.kafka, limit) | {
            "topic": topic.name,
            # Spark shares a producer, and so its buffer and each flush, among equal options.
            "kafka.client.id": f"sluicemq-{self._stats.name}-{topic.name}",
            # A record that the producer gave up would be overtaken by the next.
            "kafka.delivery.timeout.ms": _FOREVER_MS,
            "kafka.max.block.ms": _FOREVER_MS,
            "kafka.buffer.memory": str(limit + _BUFFER_BYTES),
            "kafka.metadata.recovery.strategy": "rebootstrap",  # the brokers may return under other addresses
        }
        self.writing = topic, time.monotonic()
        records.write.format("kafka").mode("append").options(**options).save()
        self.writing = None
