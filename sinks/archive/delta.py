"""The archive as a Delta Lake table.

Each commit holds its Kafka end offsets (`userMetadata`) and an idempotency version (`txnVersion`), which is the sum of
the batch's start offsets.

crash before the commit  → the table is unchanged; VACUUM deletes the batch's files
crash after the commit   → the next query resumes from the committed offsets
concurrent writer        → Delta silently ignores a second commit from the same offsets; that writer detects the
                           mismatch and restarts from the table's offsets
concurrent compaction    → no conflict, since an append reads nothing
crash during an expiry   → it is one commit; VACUUM deletes the files later
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from typing import Any

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import DataFrame, SparkSession
from typing_extensions import override

from sinks.archive.compaction import CompactionSettings
from sinks.archive.destination import Archive, check_begins
from sinks.archive.folder import Folder
from sinks.errors import DeltaMissingError, ForeignTableError
from sluicemq.columns.archive import delta_positions, delta_table
from sluicemq.formats.archive import (
    DELTA_CLASS,
    DELTA_KNOWN_POSITIONS,
    DELTA_LOG,
    DELTA_PACKAGE,
    DELTA_POSITIONS,
    PARTITION_COLUMNS,
    ArchiveFormat,
)

_APPLICATION = "sluicemq-archive"
_COMMIT_METADATA = "spark.databricks.delta.commitInfo.userMetadata"
_VACUUM_SECONDS = 86_400.0
"""Only daily, since VACUUM lists the whole directory."""


class DeltaArchive(Archive):
    """Implements `sinks.archive.destination.Archive`."""

    def __init__(self, spark: SparkSession, location: str, compaction: CompactionSettings) -> None:
        """Open the table at a path or URI; the first batch creates it.

        Raises:
            DeltaMissingError: Spark has no Delta Lake.
        """
        if not is_available(spark):
            raise DeltaMissingError(DELTA_PACKAGE)
        self._spark = spark
        self._folder = Folder(spark, location)
        self._location = self._folder.absolute("").rstrip("/")
        self._table = delta_table(self._location)
        self._compaction = compaction
        self._vacuumed_at: float | None = None
        self._table_exists = False
        spark.conf.set("spark.databricks.delta.optimize.maxFileSize", str(compaction.target_bytes))
        spark.conf.set("spark.databricks.delta.optimize.minFileSize", str(compaction.target_bytes // 2))

    def positions(self) -> dict[int, int]:
        """The offsets of the latest commit that has any; compactions and other writers' commits have none.

        Raises:
            ForeignTableError: No commit has offsets.
        """
        if not self._exists():
            return {}
        positions = delta_positions(self._spark, self._location)
        if positions is None:
            raise ForeignTableError(self._location)
        return positions

    @override
    def append(self, records: DataFrame, begins: Mapping[int, int], ends: Mapping[int, int]) -> None:
        check_begins(self.positions(), begins)
        (
            records.write.format(ArchiveFormat.DELTA)
            .mode("append")
            .partitionBy(*PARTITION_COLUMNS)
            .option("mergeSchema", "true")  # adds the plain columns to a table of version 1
            .option("userMetadata", json.dumps({DELTA_POSITIONS: dict(ends)}))
            .option("txnAppId", _APPLICATION)
            .option("txnVersion", str(sum(begins.values())))
            .save(self._location)
        )
        check_begins(self.positions(), ends)

    @override
    def expire(self, before_at: float) -> None:
        if not self._exists():
            return
        # In an idle table, these commits push the last batch's out of the log.
        self._spark.conf.set(_COMMIT_METADATA, json.dumps({DELTA_KNOWN_POSITIONS: self.positions()}))
        try:
            self._spark.sql(f"DELETE FROM {self._table} WHERE {_ended_by(before_at)}")  # noqa: S608 # nosec B608
        finally:
            self._spark.conf.unset(_COMMIT_METADATA)

    def compact(self) -> int:
        """Run OPTIMIZE on completed hours, and VACUUM once a day.

        The table's own retention setting controls how long superseded files are kept.
        """
        if not self._exists():
            return 0
        settled = _ended_by(self._compaction.clock() - self._compaction.settle_seconds)
        # This commit carries no offsets: a concurrent append would make them stale.
        done = self._spark.sql(f"OPTIMIZE {self._table} WHERE {settled}").select("metrics.numFilesRemoved")
        row = done.first()
        now = time.monotonic()
        if self._vacuumed_at is None or now - self._vacuumed_at >= _VACUUM_SECONDS:
            self._spark.sql(f"VACUUM {self._table}")
            self._vacuumed_at = now
        return int(row[0]) if row else 0

    def _exists(self) -> bool:
        if not self._table_exists:
            self._table_exists = any(found.path.endswith(".json") for found in self._folder.list(DELTA_LOG))
        return self._table_exists


def _ended_by(at: float) -> str:
    """An SQL condition on the partition columns: the hour has ended by this time, in epoch seconds."""
    return time.strftime("date < DATE'%Y-%m-%d' OR (date = DATE'%Y-%m-%d' AND hour < '%H')", time.gmtime(at))


def is_available(spark: SparkSession) -> bool:
    """Whether Spark has Delta Lake's jars."""
    session: Any = spark
    loader = session._jvm.java.lang.Thread.currentThread().getContextClassLoader()
    try:
        loader.loadClass(DELTA_CLASS)
    except Py4JJavaError:
        return False
    return True
