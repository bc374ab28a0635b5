"""The Spark data source `mqtt_routes`.

    spark.dataSource.register(MqttRoutes)
    routes = spark.read.format("mqtt_routes").option("kafka", "127.0.0.1:9092").load()

Spark calls `partitions` once for the life of a DataFrame, and each reader again at the start of each batch: so the
DataFrame is live, as of the start of the batch that reads it.
"""

import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pyspark.sql.datasource import DataSource, DataSourceReader, DataSourceStreamReader, InputPartition
from pyspark.sql.types import StructType

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.route_table import ROUTES_TABLE_DDL
from sluicemq.contracts.sharing import Sharing
from sluicemq.formats.message_table import CHANGES_TABLE_DDL, SUBSCRIPTIONS_TABLE_DDL
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.formats.positions import EARLIEST, LATEST, LogPosition
from sluicemq.kafka_io import Kafka
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.connection_options import check_options, load_connection

if TYPE_CHECKING:
    import pyarrow as pa  # type: ignore[import-untyped]

VIEWS = {
    "routes": ROUTES_TABLE_DDL,
    "subscriptions": SUBSCRIPTIONS_TABLE_DDL,
    "changes": CHANGES_TABLE_DDL,
}
"""The schema of each view."""
SHAPES_SEPARATOR = ";"
"""Separates the entries of the option `shapes`."""
_OPTIONS = (
    "view",
    "snapshot_dir",
    "shapes",
    "skipped",
    "lists",
    "as_of",
    "assume",
    "incomplete",
    "start",
    "end",
)


class MqttRoutes(DataSource):
    """The current or past subscription table, as routes, subscriptions or a stream of changes.

    Options:
        kafka: Bootstrap servers; by default those in `kafka_config`.
        kafka_config: A client.properties file on the driver; by default `SLUICEMQ_KAFKA_CONFIG`.
        check_access: `false` skips the check of credentials and ACLs.
        topic_prefix: The Kafka topic prefix; by default `tbmq`.
        view: `routes` (sluicemq.contracts.route_table), `subscriptions` or `changes` (sluicemq.formats.message_table).
        snapshot_dir: The local snapshot directory; by default under the system's temporary directory.
        shapes: The shapes that the query matches, joined by `;`; by default all.
        skipped: Kafka topics, joined by spaces, whose routes stay even if they are missing.
        lists: Groups persistent DEVICEs as the router does (sluicemq.contracts.sharing); `{}` has the defaults.
        as_of: Fixes the table at a log position (sluicemq.formats.positions) instead of reading it live.
        assume: What-if changes (sluicemq.routes.assumptions).
        incomplete: `allow` accepts a past table that compaction may have left incomplete, instead of failing.
        start, end: The range of the view `changes`; by default earliest to latest. A stream has no end.
    """

    @classmethod
    def name(cls) -> str:
        """The name for `spark.read.format`."""
        return "mqtt_routes"

    def schema(self) -> str:
        """The schema of the selected view."""
        check_options(self.options, self.name(), _OPTIONS)
        return VIEWS[self._view]

    def reader(self, schema: StructType) -> DataSourceReader:
        """A reader for the options given."""
        from sluicemq.routes.readers import ChangesReader, PastReader

        if self._view == "changes":
            return ChangesReader(
                self._connect(), self._topics, schema, self._position("start"), self._position("end")
            )
        if self._view == "subscriptions" or self.options.keys() & {"as_of", "assume"}:
            return PastReader(
                self._connect(),
                self._topics,
                schema if self._view == "subscriptions" else None,
                self._position("as_of"),
                Assumptions.parse(self.options.get("assume", "[]")),
                is_part_enough=self.options.get("incomplete") == "allow",
            )
        return MqttRoutesReader(
            self._connect(),
            self._topics,
            Path(self.options.get("snapshot_dir") or default_snapshot_dir()),
            None if (shapes := self.options.get("shapes")) is None else shapes.split(SHAPES_SEPARATOR),
            self.options.get("skipped", "").split(),
            Sharing.parse(lists) if (lists := self.options.get("lists")) else None,
        )

    def streamReader(self, schema: StructType) -> DataSourceStreamReader:  # noqa: N802 - Spark's name.
        """A stream of changes; raises `ValueError` for any other view."""
        from sluicemq.routes.readers import ChangesStreamReader

        if self._view != "changes":
            raise ValueError('only the changes view supports streaming: add .option("view", "changes")')
        return ChangesStreamReader(self._connect(), self._topics, schema, self._position("start"))

    @property
    def _view(self) -> str:
        view = self.options.get("view", "routes")
        if view not in VIEWS:
            raise ValueError(f"mqtt_routes has no view {view!r}: choose from {', '.join(VIEWS)}")
        return view

    def _connect(self) -> Kafka:
        return load_connection(self.options, self.name(), self._topics.subscriptions)

    @property
    def _topics(self) -> KafkaTopics:
        return KafkaTopics(self.options.get("topic_prefix", DEFAULT_PREFIX))

    def _position(self, option: str) -> LogPosition:
        return LogPosition.parse(self.options.get(option, EARLIEST if option == "start" else LATEST))


class MqttRoutesReader(DataSourceReader):
    """One reader for each partition of `tbmq.client.subscriptions`."""

    def __init__(
        self,
        bootstrap: Kafka,
        topics: KafkaTopics,
        directory: Path,
        shapes: Collection[str] | None,
        skipped: Collection[str] = (),
        sharing: Sharing | None = None,
    ) -> None:
        self._sharing = sharing
        self._bootstrap = bootstrap
        self._topics = topics
        self._directory = directory
        self._shapes = shapes
        self._skipped = skipped

    def partitions(self) -> list[InputPartition]:
        """One input partition per Kafka partition."""
        from sluicemq.routes.kafka import RouteLog  # Only the processes that read need a Kafka client.

        count = RouteLog(self._bootstrap, self._topics.subscriptions).partitions()
        return [InputPartition(number) for number in range(count)]

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition, as of now."""
        from sluicemq.routes.partition import RoutePartition

        reading = RoutePartition(self._bootstrap, self._topics, int(partition.value), self._directory)
        return reading.batches(self._shapes, self._skipped, self._sharing)


def default_snapshot_dir() -> Path:
    """The snapshot directory to use if none is configured."""
    return Path(tempfile.gettempdir()) / "sluicemq-routes"
