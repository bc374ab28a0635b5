"""The archive as a Delta Lake table.

Each commit holds its Kafka end offsets (`userMetadata`) and an idempotency version (`txnVersion`), which is the sum of
the batch's start offsets. Delta ignores a commit unless its version is above the table's.

crash before the commit  → the table is unchanged; VACUUM deletes the batch's files
crash after the commit   → the next query resumes from the committed offsets
concurrent writer        → Delta silently ignores a second commit from the same offsets; that writer detects the
                           mismatch and restarts from the table's offsets
version used up          → a commit that advanced no offset has taken it, so no writer can commit with it; the batch
                           takes the next version, which again only one writer gets
concurrent compaction    → no conflict, since an append reads nothing
crash during an expiry   → it is one commit; VACUUM deletes the files later
"""

import json
import logging
import time
from collections.abc import Mapping
from typing import Any, override

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - conventional alias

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
_HOUR = "concat('date=', date, '/hour=', hour)"
_VACUUM_SECONDS = 86_400.0
"""Only daily, since VACUUM lists the whole directory."""
_VACUUM_SKEW_SECONDS = 86_400.0
"""VACUUM waits while the clock is further ahead of Kafka or the file system. Well below its retention of a week."""

_log = logging.getLogger(__name__)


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
        version = sum(begins.values())
        self._write(records, ends, version)
        stored = self.positions()
        # Not at once: a writer that knows only the first version could have committed the same records with it.
        if stored == begins and sum(ends.values()) > version:
            self._write(records, ends, version + 1)
            stored = self.positions()
        check_begins(stored, ends)

    def _write(self, records: DataFrame, ends: Mapping[int, int], version: int) -> None:
        (
            records.write.format(ArchiveFormat.DELTA)
            .mode("append")
            .partitionBy(*PARTITION_COLUMNS)
            .option("mergeSchema", "true")  # adds the plain columns to a table of version 1
            .option("userMetadata", json.dumps({DELTA_POSITIONS: dict(ends)}))
            .option("txnAppId", _APPLICATION)
            .option("txnVersion", str(version))
            .save(self._location)
        )
        self._folder.sync()  # Delta does not

    @override
    def expire(self, before_at: float) -> list[str]:
        if not self._exists():
            return []
        ended = self._spark.read.format(ArchiveFormat.DELTA).load(self._location).where(_ended_by(before_at))
        written_ms = F.max(F.unix_millis("_metadata.file_modification_time")).alias("written_ms")
        by_hour = ended.groupBy(F.expr(_HOUR).alias("path")).agg(written_ms)
        hours = sorted(row.path for row in by_hour.collect() if row.written_ms <= before_at * 1_000)
        if not hours:
            return []
        listed = ", ".join(f"'{hour}'" for hour in hours)
        # In an idle table, these commits push the last batch's out of the log.
        self._spark.conf.set(_COMMIT_METADATA, json.dumps({DELTA_KNOWN_POSITIONS: self.positions()}))
        try:
            self._spark.sql(f"DELETE FROM {self._table} WHERE {_HOUR} IN ({listed})")  # noqa: S608 # nosec B608
        finally:
            self._spark.conf.unset(_COMMIT_METADATA)
        return hours

    def compact(self, now: float) -> int:
        """Run OPTIMIZE on completed hours, and VACUUM once a day.

        The table's own retention setting controls how long superseded files are kept.
        """
        if not self._exists():
            return 0
        settled = _ended_by(self._compaction.clock() - self._compaction.settle_seconds)
        # This commit carries no offsets: a concurrent append would make them stale.
        done = self._spark.sql(f"OPTIMIZE {self._table} WHERE {settled}").select("metrics.numFilesRemoved")
        row = done.first()
        self._folder.sync()
        if self._vacuumed_at is None or time.monotonic() - self._vacuumed_at >= _VACUUM_SECONDS:
            self._vacuum(now)
        return int(row[0]) if row else 0

    def _vacuum(self, now: float) -> None:
        """VACUUM compares the JVM's clock with the files' times, so a skew would delete those of a running batch."""
        history = self._spark.sql(f"DESCRIBE HISTORY {self._table} LIMIT 1")
        [[committed_at]] = history.select(F.unix_seconds("timestamp")).collect()  # by the file system's clock
        if (ahead := self._compaction.clock() - min(now, committed_at)) > _VACUUM_SKEW_SECONDS:
            _log.warning(
                "Not running VACUUM: this machine's clock is %.0f s ahead of Kafka's newest record or the table's"
                " last commit; if the cluster is running, synchronize its clocks and the file system's",
                ahead,
            )
            return
        self._spark.sql(f"VACUUM {self._table}")
        self._vacuumed_at = time.monotonic()
        _log.info(
            "Ran VACUUM, which deletes replaced, expired and uncommitted files after the table's retention"
        )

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
