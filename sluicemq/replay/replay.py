"""Replay for notebooks.

replay = sluicemq.spark.replay(spark, kafka="127.0.0.1:9092")
records = replay.messages("2026-11-29T10:00Z", "2026-11-29T11:00Z")
table = replay.table(add=[{"client_id": "new", "filter": "city/+", "node": "gw1"}])
replay.explain(records, table).show()
"""

from dataclasses import dataclass, field
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession

from sluicemq.columns.messages import without_probes
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition, PositionLike
from sluicemq.kafka_io import Kafka, KafkaConnection
from sluicemq.kafka_io.preflight import check_access
from sluicemq.replay.records import read_archive, read_range
from sluicemq.replay.table import ChosenTable, Rows, assume, choose_table
from sluicemq.router_steps.explained import explain_clients, explain_targets
from sluicemq.router_steps.in_band import drop_in_band
from sluicemq.router_steps.publishes import read_publishes
from sluicemq.router_steps.routed import address_records
from sluicemq.router_steps.targets import find_targets
from sluicemq.routes.kafka import RouteLog

GENERATION = 0
"""No router uses this number. It would appear only in probe answers, and probes are not replayed."""


@dataclass(frozen=True)
class Replay:
    """The messages and subscription tables of one cluster. Only offsets are read until a DataFrame is used."""

    spark: SparkSession
    kafka: Kafka = ""
    """Bootstrap servers, or a loaded connection; by default the servers in `kafka_config`."""
    topics: KafkaTopics = field(default_factory=KafkaTopics)
    archive: str | None = None
    """An archive directory to read messages from instead of Kafka."""
    kafka_config: str | Path | None = None
    """A client.properties file with TLS and SASL settings; by default `SLUICEMQ_KAFKA_CONFIG`."""

    def messages(self, start: PositionLike = EARLIEST, end: PositionLike = LATEST) -> DataFrame:
        """The records between two positions (sluicemq.formats.positions), in the schema of Spark's Kafka source.

        `read_messages` converts them to typed columns. Archived records are unordered.

        Raises:
            PositionError: A position is malformed or outside the log.
        """
        first = LogPosition.parse(start)
        last = LogPosition.parse(end)
        if self.archive is not None:
            return read_archive(self.spark, self.archive, first, last)
        kafka = self._connect(self.topics.publishes)
        log = RouteLog(kafka, self.topics.publishes)
        return read_range(self.spark, kafka, self.topics, first.resolve(log), last.resolve(log))

    def table(
        self, as_of: PositionLike = LATEST, add: Rows = (), remove: Rows = (), is_part_enough: bool = False
    ) -> ChosenTable:
        """The subscription table at a point in time, with optional what-if changes.

        Args:
            as_of: A position in the subscription log.
            add: Subscriptions to add: client_id, filter, node and any optional fields.
            remove: Subscriptions to remove: client_id, filter.
            is_part_enough: Accept a table that compaction may have left incomplete, instead of failing.

        Raises:
            PositionError: The position is invalid.
            ChangeError: A change is invalid.
        """
        kafka = self._connect(self.topics.subscriptions)
        return choose_table(self.spark, kafka, self.topics, as_of, assume(add, remove), is_part_enough)

    def route(
        self, records: DataFrame, table: ChosenTable, into: KafkaTopics | str, in_band: bool = True
    ) -> DataFrame:
        """The records that the router would write, under another prefix: topic, key, value, headers.

        Args:
            records: The result of `messages`, or a subset.
            table: The result of `table`.
            into: The destination topics, or their prefix; must not be those that gateways read.
            in_band: Whether to apply in-band routes (see `replayed`).
        """
        into = KafkaTopics(into) if isinstance(into, str) else into
        messages = read_publishes(replayed(records, table.assumed, in_band), limit=LARGEST_RECORD_BYTES)
        return address_records(find_targets(messages, table.routes, table.shapes), into, GENERATION)

    def explain(self, records: DataFrame, table: ChosenTable, in_band: bool = True) -> DataFrame:
        """Who would get each message, and why (sluicemq.router_steps.explained.explain_clients)."""
        targets = explain_targets(replayed(records, table.assumed, in_band), table.routes, table.shapes)
        return explain_clients(targets, table.subscriptions)

    def _connect(self, topic: str) -> KafkaConnection:
        kafka = self.kafka
        if isinstance(kafka, str) or self.kafka_config:
            kafka = KafkaConnection.load(str(kafka), self.kafka_config)
        check_access(kafka, read=[topic])
        return kafka


def replayed(records: DataFrame, assumed: frozenset[str], in_band: bool) -> DataFrame:
    """Prepare records for a replay: remove probes, and the in-band routes that do not apply.

    In-band routes were part of the original routing, so they normally apply. Those of filters with what-if changes are
    dropped, or a removed subscription would still receive messages through them.
    """
    return drop_in_band(without_probes(records), assumed if in_band else None)
