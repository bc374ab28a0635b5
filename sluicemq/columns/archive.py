"""Reads an archive that sinks.archive has written, in either format."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping
from functools import cached_property

from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.columns.offsets import before
from sluicemq.columns.sources import has_source
from sluicemq.formats.archive import (
    DELTA_KNOWN_POSITIONS,
    DELTA_LOG,
    DELTA_PACKAGE,
    DELTA_POSITIONS,
    PARQUET_DETAILS,
    PARQUET_LOG,
    PLAIN_COLUMNS,
    ArchiveFormat,
)
from sluicemq.formats.errors import ArchiveError
from sluicemq.formats.positions import LogPosition, record_time

_RECENT = 20
"""Delta commits to search for offsets before the full history; enough unless others change the table often."""
_COLUMNS = (
    "topic string, partition int, offset bigint, timestamp timestamp, timestampType int, key binary, value binary,"
    " headers array<struct<key string, value binary>>, date date, hour int"
)


class Archive:
    """The archive at a path or URI."""

    def __init__(self, spark: SparkSession, path: str) -> None:
        self._spark = spark
        self._path = path.rstrip("/")

    def records(self, start: LogPosition, end: LogPosition) -> DataFrame:
        """The records between two positions: Kafka's columns, and the partition columns `date` and `hour`.

        Raises:
            ArchiveError: Spark lacks the Delta package, or the folder is empty.
        """
        records = self._load().drop(*PLAIN_COLUMNS).where(~before(start) & before(end))
        if {"date", "hour"} <= set(records.columns):
            records = records.where(_in_hours(start, end))
        return records

    def positions(self) -> dict[int, int]:
        """The next Kafka offset of each partition. A later call of `records` has everything before them.

        Raises:
            ArchiveError: There is no commit.
        """
        is_delta = self._format is ArchiveFormat.DELTA
        found = delta_positions(self._spark, self._path) if is_delta else self._parquet_positions()
        if found is None:
            raise ArchiveError(f"{self._path} has no archive: give the folder of `sluicemq submit archive`")
        return found

    def _load(self) -> DataFrame:
        try:
            records = self._spark.read.format(self._format).load(self._path)
            records.schema  # noqa: B018 - Spark Connect analyzes a plan only on demand
        except AnalysisException as error:
            if "Unable to infer schema" not in str(error):
                raise
            self.positions()  # if there are any, every message was filtered out or has expired
            return self._spark.read.schema(_COLUMNS).parquet(self._path)
        return records

    def _files(self, first: str, second: str) -> DataFrame | None:
        """The files of two globs, if both match. Spark reads them, because a Connect client cannot reach them.

        Given only one, Spark 4 first opens it as a stream's output folder, and logs a stack trace.
        """
        reader = self._spark.read.format("binaryFile").option("ignoreMissingFiles", "true")
        try:
            files = reader.load([f"{self._path}/{first}", f"{self._path}/{second}"])
            return files if files.inputFiles() else None
        except AnalysisException as error:
            if "PATH_NOT_FOUND" in str(error):
                return None
            raise

    @cached_property
    def _format(self) -> ArchiveFormat:
        """Reading a Delta Lake table as Parquet would include files that its log excludes."""
        commits = f"{DELTA_LOG}/{{{0:020}.json,*.checkpoint.*}}"
        if self._files(commits, commits) is None:
            return ArchiveFormat.PARQUET
        if not has_source(self._spark, ArchiveFormat.DELTA):
            raise ArchiveError(
                f"{self._path} is a Delta Lake table: start Spark with Delta's package and settings"
                f" ({DELTA_PACKAGE} for Spark 4.3)"
            )
        return ArchiveFormat.DELTA

    def _parquet_positions(self) -> dict[int, int] | None:
        """Spark refuses to read the commit log as files, so this reads what a writer stores before each commit.

        Such details may belong to an attempt that failed. Its intent then lists files that the archive lacks, or has
        been withdrawn in favor of another attempt with the same number. Offsets that are too low do no harm.
        """
        files = self._files(f"{PARQUET_DETAILS}/*.{{json,intent}}", PARQUET_LOG)
        if files is None:
            return None
        stored = {
            _name(row.path): json.loads(row.content) for row in files.select("path", "content").collect()
        }
        # With a schema, because there may be no data file to infer one from.
        committed = set(map(_name, self._spark.read.schema("offset bigint").parquet(self._path).inputFiles()))
        attempts: dict[int, list[dict[int, int]]] = defaultdict(list)
        for name, details in stored.items():
            if name.endswith(".json"):
                intent, _, number = name.removesuffix(".json").rpartition("-")
                if committed.issuperset(map(_name, stored.get(f"{intent}.intent", {}).get("added", ()))):
                    attempts[int(number)].append(_by_partition(details["positions"]))
        if not attempts:
            return None
        latest = attempts[max(attempts)]
        return {
            partition: min(positions.get(partition, 0) for positions in latest) for partition in latest[0]
        }


def delta_table(path: str) -> str:
    """A Delta Lake table's name in SQL."""
    return "delta.`{}`".format(path.replace("`", "``"))


def delta_positions(spark: SparkSession, path: str) -> dict[int, int] | None:
    """The offsets of the latest commit that has any; compactions and other writers' commits have none."""
    for key, limit in (
        (DELTA_POSITIONS, f" LIMIT {_RECENT}"),
        (DELTA_POSITIONS, ""),
        (DELTA_KNOWN_POSITIONS, ""),
    ):
        history = spark.sql(f"DESCRIBE HISTORY {delta_table(path)}{limit}")
        with_offsets = history.where(history["userMetadata"].contains(key))
        if newest := with_offsets.orderBy("version", ascending=False).first():
            return _by_partition(json.loads(newest["userMetadata"])[key])
    return None


def _name(path: str) -> str:
    return path.rpartition("/")[2]


def _by_partition(offsets: Mapping[str, int]) -> dict[int, int]:
    return {int(partition): offset for partition, offset in offsets.items()}


def _in_hours(start: LogPosition, end: LogPosition) -> Column:
    """A condition on the partition columns alone, so that Spark skips the other hours' files."""
    date = F.col("date").cast("date")
    hour = F.col("hour").cast("int")
    found = F.lit(True)
    if (at := record_time(start.at_ms)) is not None:
        found &= (date > at.date()) | ((date == at.date()) & (hour >= at.hour))
    if (at := record_time(end.at_ms)) is not None:
        found &= (date < at.date()) | ((date == at.date()) & (hour <= at.hour))
    return found
