"""The Parquet archive: each batch is staged, moved into place, then committed.

crash while writing           → the files stay in `_staging`, unread, until cleanup
crash during or after moving  → no commit lists the files; cleanup finds them through their intent file
crash after the commit        → the next query resumes from the committed offsets
lost checkpoint               → harmless: checkpoints are never reused
concurrent writer             → one of two commits with the same number fails; its writer resumes from the other's
"""

from collections.abc import Mapping
from typing import override

from pyspark.sql import DataFrame, SparkSession

from sinks.archive.commits import Commits
from sinks.archive.compaction import CompactionSettings, compact_hours
from sinks.archive.destination import Archive, check_begins
from sinks.archive.folder import AlreadyExistsError, Folder
from sinks.archive.retention import expire_hours
from sinks.archive.staging import move_staged, write_staged
from sinks.errors import PositionLostError


class ParquetArchive(Archive):
    """Implements `sinks.archive.destination.Archive`."""

    def __init__(self, spark: SparkSession, location: str, compaction: CompactionSettings) -> None:
        """Open the archive at a path or URI, creating it if needed."""
        self._spark = spark
        self._folder = Folder(spark, location)
        self._commits = Commits(self._folder)
        self._compaction = compaction
        self._deleted: set[str] = set()

    @override
    def positions(self) -> dict[int, int]:
        return dict(self._commits.latest().positions)

    @override
    def append(self, records: DataFrame, begins: Mapping[int, int], ends: Mapping[int, int]) -> None:
        base = self._commits.latest()
        check_begins(base.positions, begins)
        staged = write_staged(records, self._folder)
        intent = self._commits.announce([file for _, file in staged])
        move_staged(staged, self._folder)
        while True:
            try:
                self._commits.commit(base, intent, positions=ends)
                return
            except AlreadyExistsError:
                base = self._commits.latest()
                try:
                    # If the competing commit was a compaction, the offsets are unchanged.
                    check_begins(base.positions, begins)
                except PositionLostError:
                    self._commits.withdraw(intent)
                    raise

    @override
    def expire(self, before_at: float) -> list[str]:
        return expire_hours(self._commits, before_at, self._deleted)

    def compact(self, now: float) -> int:
        """Compact completed hours and delete obsolete files."""
        try:
            return compact_hours(self._spark, self._folder, self._commits, self._compaction, self._deleted)
        finally:  # the compaction may have failed for lack of space
            self._deleted = self._commits.clean(self._compaction.grace_seconds, now)
