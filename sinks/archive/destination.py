"""Adapts a Parquet or Delta archive to the supervisor's `Destination` interface."""

import json
import logging
import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol, override

from pyspark.sql import DataFrame

from sinks.archive.records import archived_records
from sinks.batches import last_cause
from sinks.destination import Destination
from sinks.errors import BatchFailedError, PositionLostError, SinkError, SinkStoppedError
from sinks.outcomes import Counters
from sinks.progress import Progress

_log = logging.getLogger(__name__)
_DAY_SECONDS = 86_400


class Archive(Protocol):
    """Storage that commits records and their Kafka offsets atomically."""

    def positions(self) -> dict[int, int]:
        """The next offset of each archived Kafka partition."""
        ...

    def append(self, records: DataFrame, begins: Mapping[int, int], ends: Mapping[int, int]) -> None:
        """Atomically append the records from `begins` to `ends`.

        Raises:
            PositionLostError: The archive is not at `begins`.
        """
        ...

    def expire(self, before_at: float) -> list[str]:
        """Atomically remove the hours that ended and were last written by this time, in epoch seconds.

        The second condition keeps what a clock that was behind has dated. The positions stay.

        Returns:
            The directories of those hours, in order.
        """
        ...

    def compact(self, now: float) -> int:
        """Merge small files, and delete those that are obsolete at `now`; returns the number merged."""
        ...


class ArchiveDestination(Destination):
    """Implements `sinks.destination.Destination`."""

    remedy = "use a separate archive directory for each Kafka cluster"

    def __init__(
        self, archive: Archive, topic: str, filters: Sequence[str] = (), keep_days: int | None = None
    ) -> None:
        """`topic` is Kafka's and `filters` are MQTT's. By default, all messages are kept forever."""
        self._archive = archive
        self._topic = topic
        self._filters = filters
        self._keep_days = keep_days

    @override
    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        found = self._archive.positions()
        return {partition: found.get(partition) for partition in {*partitions, *found}}

    @override
    def writer(
        self, positions: Mapping[int, int | None], progress: Progress, stopping: threading.Event
    ) -> ArchiveWriter:
        return ArchiveWriter(self._archive, self._topic, dict(positions), progress, stopping, self._filters)

    def problem(self) -> None:
        """See the protocol; an archive has no server to misconfigure."""

    def tidy(self, now: float) -> None:
        """Remove expired hours, and compact completed ones."""
        if self._keep_days is not None:
            try:
                for hour in self._archive.expire(max(0, now - self._keep_days * _DAY_SECONDS)):
                    _log.info("Removed %s from the archive (--keep-days %d)", hour, self._keep_days)
            except Exception as error:  # the next call tries again
                _log.warning("Cannot remove the archive's expired hours: %s", last_cause(str(error)))
        try:
            compacted = self._archive.compact(now)
        except Exception as error:  # a failed compaction must not stop archiving
            _log.warning("Cannot compact the archive: %s", last_cause(str(error)))
        else:
            if compacted:
                _log.info("Compacted %d files", compacted)

    @override
    def close(self) -> None:
        pass


@dataclass
class ArchiveWriter:
    """Implements `sinks.destination.Writer`."""

    archive: Archive
    topic: str
    known: dict[int, int | None]
    progress: Progress
    stopping: threading.Event
    filters: Sequence[str] = ()
    checkpoint: str = ""
    """The query's checkpoint directory; set it before the query starts."""
    failure: SinkError | None = None

    def __call__(self, batch: DataFrame, batch_id: int) -> None:
        """Write a batch; returns when it is committed.

        Raises:
            PositionLostError: The batch does not start at the archive's offsets.
            BatchFailedError: Spark could not write it.
            SinkStoppedError: The sink is stopping.
        """
        try:
            if self.stopping.is_set():
                raise SinkStoppedError("the sink is stopping")
            self.progress.batches += 1
            begins = {partition: begin for partition, begin in self.known.items() if begin is not None}
            ends = batch_ends(self.checkpoint, batch_id, self.topic)
            if any(end < begins.get(partition, 0) for partition, end in ends.items()):
                raise PositionLostError(f"the offsets of {self.topic} have gone back to {ends}")
            records = sum(end - begins.get(partition, 0) for partition, end in ends.items())
            if records or not begins:  # the first commit creates the archive, even without records
                self.archive.append(archived_records(batch, self.filters), begins, {**begins, **ends})
                self.known.update(ends)
        except SinkError as error:
            self.failure = error
            raise
        except Exception as error:
            self.failure = BatchFailedError(last_cause(str(error)))
            raise self.failure from None
        self.progress.add(Counters(records=records))
        self.progress.complete_batch()


def check_begins(stored: Mapping[int, int], begins: Mapping[int, int]) -> None:
    """Check that a batch starts at the archive's offsets.

    Raises:
        PositionLostError: The offsets differ.
    """
    if dict(stored) != dict(begins):
        raise PositionLostError(f"the archive is at offsets {dict(stored)}, expected {dict(begins)}")


def batch_ends(checkpoint: str, batch_id: int, topic: str) -> dict[int, int]:
    """A batch's exclusive end offset in each partition.

    The rows cannot provide it: a batch may be empty or end with probes, which are not archived.

    Args:
        checkpoint: The query's local checkpoint directory.
        batch_id: The id passed to `foreachBatch`.
        topic: The Kafka topic.

    Raises:
        BatchFailedError: The offset log entry is missing or malformed.
    """
    try:
        # A version, then the query's metadata, then a line for each source: there is one.
        source = (Path(checkpoint) / "offsets" / str(batch_id)).read_text().splitlines()[2]
        return {int(partition): end for partition, end in json.loads(source)[topic].items()}
    except (OSError, IndexError, KeyError, ValueError) as error:
        raise BatchFailedError(
            f"cannot read the offsets of batch {batch_id} from Spark's checkpoint: {error}"
        ) from None
