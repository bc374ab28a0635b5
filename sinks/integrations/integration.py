"""Keeps one integration's query running, whatever fails, and its reported state true."""

import re
import threading
import time

from pyspark.sql import SparkSession

from sinks.batches import last_cause
from sinks.errors import SinkError
from sinks.integrations.positions import StoredPosition
from sinks.integrations.query import Context, Query
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_config.security import Secret
from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.kafka_io.integration_topic import IntegrationTopic
from sluicemq.telemetry.integrations import RUNNING, IntegrationStats

_WATCH_SECONDS = 2.0
_STUCK_SECONDS = 30.0  # longer than a leader election
_LONGEST_PAUSE_SECONDS = 15.0
_QUERY, _KAFKA = "query", "kafka"
_QUERY_IDS = re.compile(r"\[STREAM_FAILED\].*? exception: ")


class Integration:
    """`run` and `measure_backlog` each need a thread, and return once `stopping` is set."""

    def __init__(
        self, name: str, table: ToKafka | FromKafka, context: Context, stopping: threading.Event
    ) -> None:
        self._table = table
        self._context = context
        self._stopping = stopping
        self.stats = IntegrationStats(name, table.kind, table.topic)
        self.has_begun = threading.Event()
        """Set when its start position is stored, or its first attempt has failed."""
        self._source: IntegrationTopic | None = None
        self._connections = {context.kafka}
        self._pauses = Backoff(1.0, _LONGEST_PAUSE_SECONDS)
        if isinstance(table, ToKafka):
            self._source = IntegrationTopic(context.kafka, context.topics.publishes)
        read = self._source.name if self._source else table.topic
        self._position = StoredPosition(context.kafka, context.topics, read, table.start, self.stats)

    def run(self, spark: SparkSession) -> None:
        """Start the query again after each failure."""
        while not self._stopping.is_set():
            try:
                self._attempt(spark)
            except Exception as error:  # none may end another integration; the job notices a lost JVM itself
                if not self._stopping.is_set():
                    self.stats.failed(_QUERY, self._describe(error))
                    self.stats.recovered(_KAFKA)
            self.has_begun.set()
            self._stopping.wait(self._pauses.pause())

    def measure_backlog(self) -> None:
        """Keep the backlog current, also while `run` waits for the target."""
        while not self._stopping.wait(_WATCH_SECONDS):
            if self._source and (offsets := self._position.current.offsets):
                try:
                    ends = self._source.ends()
                    self.stats.backlog = sum(
                        max(0, end - offsets.get(number, 0)) for number, end in ends.items()
                    )
                except KafkaIOError:
                    self.stats.backlog = None

    def _attempt(self, spark: SparkSession) -> None:
        table = self._table
        context = self._context
        # The position comes first, so that it stays where it is while anything else fails.
        position = self._position
        position.load(context.checkpoint)
        if isinstance(table, ToKafka):
            source = IntegrationTopic(context.kafka, context.topics.publishes)
            position.resume(source)
            self.has_begun.set()
            target = self._user_topic()
        else:
            source = self._source = self._user_topic()
            position.resume(source)
            self.has_begun.set()
            target = IntegrationTopic(context.kafka, context.topics.inbox)
        source.check(is_written=False)
        query = Query(context, table, target, position, self.stats)
        with query.running(spark, source) as stream:
            while not self._stopping.wait(_WATCH_SECONDS):
                if not stream.isActive:
                    raise query.failure or stream.exception() or SinkError("Spark has ended the query.")
                self._check_topics(query, source, target, position.current.topic_id)
                if query.has_written:
                    self.stats.role = RUNNING
                    self.stats.recovered(_QUERY)
                    self._pauses.reset()

    def _user_topic(self) -> IntegrationTopic:
        topic = IntegrationTopic(self._table.connection(self._context.kafka), self._table.topic)
        self._connections.add(topic.kafka)
        self.stats.target = str(topic)
        topic.check_not_internal(self._context.kafka, self._context.topics.prefix)
        return topic

    def _check_topics(
        self, query: Query, source: IntegrationTopic, target: IntegrationTopic, source_id: str
    ) -> None:
        """Report why the query waits. Its clients retry silently, and are left to do so."""
        try:
            target.ends()
            source.ends()
            if source.id() != source_id:
                raise SinkError(f"{source} was replaced by a new topic.")
        except KafkaIOError as error:
            self.stats.failed(_KAFKA, self._describe(error))
            return
        if (writing := query.writing) and time.monotonic() - writing[1] > _STUCK_SECONDS:
            self.stats.failed(
                _KAFKA,
                f"A batch for {writing[0]} takes more than {_STUCK_SECONDS:.0f} s: check the topic's in-sync "
                "replicas and quotas, and Spark's executors, or lower batch_size.",
            )
        else:
            self.stats.recovered(_KAFKA)

    def _describe(self, error: Exception) -> str:
        text = str(error)
        if isinstance(error, KafkaIOError | SinkError):
            return text
        # A library may quote its settings.
        for login in filter(None, (connection.login for connection in self._connections)):
            for value in vars(login).values():
                if isinstance(value, Secret) and value:
                    text = text.replace(value, "***")
        return f"The query failed: {last_cause(_QUERY_IDS.sub('', text))}"
