"""Merges the small files of completed hours.

Compaction is an ordinary commit that replaces small files with large ones; the small ones remain for a grace period.
Readers see one set or the other, and an interrupted compaction has no effect.
"""

import itertools
import math
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from pyspark.sql import SparkSession
from pyspark.sql import functions as F  # noqa: N812 - conventional alias

from sinks.archive.commits import Commits, DataFile, Snapshot
from sinks.archive.folder import AlreadyExistsError, Folder
from sinks.archive.records import plain_columns
from sinks.archive.staging import move_staged, write_staged
from sluicemq.formats.archive import RAW_COLUMNS

_HOUR_SECONDS = 3_600


@dataclass(frozen=True, slots=True)
class CompactionSettings:
    """Compaction timing and file size."""

    target_bytes: int = 128 << 20
    """Approximate output file size. Files of at least half this size are not compacted."""
    settle_seconds: float = 600.0
    """Delay between the end of an hour and its compaction. Late files are compacted in a later run."""
    grace_seconds: float = 3_600.0
    """How long superseded files are kept for running readers."""
    clock: Callable[[], float] = time.time
    """Returns epoch seconds."""


def compact_hours(
    spark: SparkSession, folder: Folder, commits: Commits, settings: CompactionSettings,
    deleted: Collection[str] = (),
) -> int:  # fmt: skip
    """Compact each completed hour that has more than one small file.

    Args:
        spark: The session.
        folder: The archive directory.
        commits: Its commit log.
        settings: Timing and file size.
        deleted: Superseded files that have been deleted and need no more tracking.

    Returns:
        The number of input files merged.
    """
    compacted = 0
    for small in _candidates(commits.latest(), settings):
        count = math.ceil(sum(file.size for file in small) / settings.target_bytes)
        day, hour = (part.partition("=")[2] for part in small[0].hour.split("/"))
        records = (
            spark.read.parquet(*(folder.absolute(file.path) for file in small))
            # Decoded again, because some files may be of version 1.
            .select(*RAW_COLUMNS, *plain_columns(), F.lit(day).alias("date"), F.lit(hour).alias("hour"))
            .coalesce(count)
            # Sorted so that row group statistics can prune by offset.
            .sortWithinPartitions("partition", "offset")
        )
        staged = write_staged(records, folder)
        intent = commits.announce([file for _, file in staged])
        move_staged(staged, folder)
        left_out = {file.path for file in small}
        while True:
            base = commits.latest()
            if not left_out <= {file.path for file in base.files}:
                commits.withdraw(intent)  # another process compacted this hour
                break
            try:
                commits.commit(base, intent, left_out, forgotten=deleted)
            except AlreadyExistsError:
                continue
            compacted += len(small)
            break
    return compacted


def _candidates(snapshot: Snapshot, settings: CompactionSettings) -> Iterator[list[DataFile]]:
    """The small files of each hour that has several."""
    before = settings.clock() - settings.settle_seconds
    small = (file for file in snapshot.files if file.size < settings.target_bytes / 2)
    for hour, files in itertools.groupby(
        sorted(small, key=lambda file: file.path), key=lambda file: file.hour
    ):
        found = list(files)
        if len(found) > 1 and _ends_at(hour) <= before:
            yield found


def _ends_at(hour: str) -> float:
    """The end of a partition directory's hour, in epoch seconds."""
    begins = datetime.strptime(hour, "date=%Y-%m-%d/hour=%H").replace(tzinfo=UTC)
    return begins.timestamp() + _HOUR_SECONDS
