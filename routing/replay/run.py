"""A replay into Kafka topics that resumes with the same messages and the same table after an interruption.

The offsets and the table are saved before routing starts, because compaction erodes the table's history. A replay from
Kafka is a checkpointed available-now query with bounded batches. A replay from an archive is one batch, because the
files must be sorted; a restart writes it all again, and consumers drop the duplicates by id.
"""

import json
import shutil
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.streaming.query import StreamingQuery

from routing.pipeline import route
from routing.records import sink_options, stream_publishes, write_records
from routing.size_guard import SizeLimits
from sluicemq.columns.offsets import before_offsets
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.formats.positions import LogPosition
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.record_limits import record_limit
from sluicemq.kafka_io.topics import create_topics
from sluicemq.replay.records import read_archive, read_range
from sluicemq.replay.replay import GENERATION, replayed
from sluicemq.replay.table import choose_table
from sluicemq.router_steps.candidates import shapes_of_routes
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.errors import ReplayError
from sluicemq.routes.kafka import RouteLog

_FILE, _ROUTES, _CHECKPOINT = "replay.json", "routes", "query"
_WATCH_SECONDS = 0.5
_KEPT_MS = 7 * 86_400_000
"""Long enough for people to inspect the result."""


@dataclass(frozen=True)
class ReplayRequest:
    """The parameters of a replay."""

    kafka: Kafka
    source: str
    """The prefix of the Kafka topics to read."""
    into: str
    """The prefix of those to write."""
    start: str
    end: str
    """`start`, `end` and `as_of` are log positions (sluicemq.formats.positions)."""
    as_of: str
    assumptions: Assumptions = field(default_factory=Assumptions)
    archive: str | None = None
    in_band: bool = True
    is_part_enough: bool = False

    def written(self) -> dict[str, Any]:
        """The stored form, which a resumed replay must match."""
        return vars(self) | {"kafka": None, "assumptions": self.assumptions.encode()}


@dataclass(frozen=True)
class ReplayFolder:
    """Holds a replay's offset range, route table and checkpoint."""

    path: str
    """A directory mounted on the driver and the executors."""

    def choose(self, spark: SparkSession, request: ReplayRequest) -> dict[str, dict[str, int]]:
        """The `starts` and `ends` offsets. The first call resolves and saves them, along with the table.

        Raises:
            ReplayError: The directory belongs to another replay.
            PositionError, RouteTableError: A position is invalid or cannot be resolved.
        """
        file = Path(self.path) / _FILE
        if file.exists():
            found = json.loads(file.read_bytes())
            if found["request"] != request.written():
                raise ReplayError(
                    f"{self.path} belongs to another replay: choose another directory, or remove it"
                )
            return dict(found["offsets"])
        Path(self.path).mkdir(0o770, parents=True, exist_ok=True)  # other users may not read its messages
        shutil.rmtree(Path(self.path) / _CHECKPOINT, ignore_errors=True)
        source = KafkaTopics(request.source)
        offsets: dict[str, dict[str, int]] = {}
        if request.archive is None:
            log = RouteLog(request.kafka, source.publishes)
            for name, position in (("starts", request.start), ("ends", request.end)):
                resolved = LogPosition.parse(position).resolve(log)
                offsets[name] = {str(partition): offset for partition, offset in resolved.items()}
        table = choose_table(
            spark, request.kafka, source, request.as_of, request.assumptions, request.is_part_enough
        )
        table.routes.write.mode("overwrite").parquet(self.routes)
        table.routes.unpersist()
        # Written last and atomically: without this file the directory counts as empty.
        temporary = file.with_suffix(".new")
        temporary.write_text(json.dumps({"request": request.written(), "offsets": offsets}))
        temporary.replace(file)
        return offsets

    @property
    def routes(self) -> str:
        """The table, as Parquet."""
        return str(Path(self.path) / _ROUTES)

    @property
    def checkpoint(self) -> str:
        """The query's checkpoint directory."""
        return str(Path(self.path) / _CHECKPOINT)


def run_replay(spark: SparkSession, request: ReplayRequest, folder: str) -> set[str]:
    """Run or resume a replay to completion, and return its destination topics.

    Raises:
        ReplayError: It would write to the topics that gateways read, or the directory belongs to another replay.
        KafkaNotReadyError: Kafka rejects a topic.
        PositionError, RouteTableError: See `ReplayFolder.choose`.
    """
    if request.into == request.source:
        raise ReplayError(
            f"a replay into {request.into} would be delivered to clients: choose another prefix"
        )
    place = ReplayFolder(folder)
    offsets = place.choose(spark, request)
    source = KafkaTopics(request.source)
    into = KafkaTopics(request.into)
    routes = spark.read.parquet(place.routes)
    shapes = shapes_of_routes(routes)
    limits = SizeLimits(record_limit(request.kafka, source.persisted))

    def routed(records: DataFrame) -> DataFrame:
        given = replayed(records, request.assumptions.filters, request.in_band)
        return route(given, routes, shapes, into, GENERATION, limits=limits)

    if request.archive is not None:
        archive = read_archive(
            spark, request.archive, LogPosition.parse(request.start), LogPosition.parse(request.end)
        )
        found = destinations(routed(archive))
        create_missing(request.kafka, found, source, into)
        ordered = archive.repartition("partition").sortWithinPartitions("partition", "offset")
        routed(ordered).write.format("kafka").options(**sink_options(request.kafka)).save()
        return found
    starts, ends = ({int(p): at for p, at in offsets[name].items()} for name in ("starts", "ends"))
    found = destinations(routed(read_range(spark, request.kafka, source, starts, ends)))
    create_missing(request.kafka, found, source, into)
    stream = stream_publishes(spark, request.kafka, source, bounded=True, offsets=starts)
    writer = write_records(routed(stream.where(before_offsets(ends))), request.kafka, place.checkpoint)
    _finish(writer.trigger(availableNow=True).start(), source.publishes, ends)
    return found


def _finish(query: StreamingQuery, topic: str, ends: Mapping[int, int]) -> None:
    """Wait until the range is written, then stop the query without reading the rest of the log."""
    try:
        while not query.awaitTermination(_WATCH_SECONDS):  # type: ignore[arg-type]
            progress = query.lastProgress
            reached = _offsets(progress["sources"][0]["endOffset"], topic) if progress else {}
            if all(reached.get(partition, 0) >= end for partition, end in ends.items()):
                return
    finally:
        query.stop()


def _offsets(reported: Any, topic: str) -> dict[int, int]:
    found = json.loads(reported) if isinstance(reported, str) else reported or {}
    return {int(partition): offset for partition, offset in found.get(topic, {}).items()}


def destinations(records: DataFrame) -> set[str]:
    """The distinct destination topics of routed records. Scans all rows, but only that column."""
    return {row.topic for row in records.select("topic").distinct().collect()}


def create_missing(bootstrap: Kafka, wanted: Iterable[str], source: KafkaTopics, into: KafkaTopics) -> None:
    """Create the missing ones, each with the partition count of its original and the replication of the source.

    Raises:
        KafkaNotReadyError: Kafka rejects one.
    """
    existing = RouteLog(bootstrap, source.subscriptions).existing_topics()
    limit = record_limit(bootstrap, source.persisted)
    new = []
    for name in sorted(set(wanted) - existing):
        original = source.prefix + name.removeprefix(into.prefix)
        partitions = RouteLog(bootstrap, original).partitions() if original in existing else 1
        config = {"max.message.bytes": str(limit), "retention.ms": str(_KEPT_MS)}
        new.append(KafkaTopic(name, partitions, config))
    # A replay from an archive needs no tbmq.msg.all, but always the subscriptions.
    create_topics(bootstrap, new, like=source.subscriptions)
