"""How far each integration has read: one file for each, in the checkpoint folder.

Spark's own checkpoint is disposable, as in the sinks. It is not synced to disk, cannot begin while its source is down,
and does not notice that a topic was replaced.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import filelock
import msgspec

from sinks.errors import SinkError
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.positions import LATEST
from sluicemq.kafka_io.integration_topic import IntegrationTopic
from sluicemq.telemetry.integrations import IntegrationStats

SCRATCH = "scratch"
"""The subfolder for Spark's checkpoints."""
_LOCK_SECONDS = 30.0  # a job outlives its killed JVM briefly


@dataclass(frozen=True)
class Position:
    """The content of a file."""

    topic: str
    at_ms: int
    """When it was stored. It replaces offsets that are unknown or no longer valid."""
    topic_id: str = ""
    offsets: dict[int, int] = field(default_factory=dict)
    """The next one of each partition; empty until the topic has been reached."""


class PositionFile:
    """One integration's position in its source topic."""

    def __init__(self, folder: Path, topic: str, start: str, stats: IntegrationStats) -> None:
        """Read the file, or else store the present time. Raises `SinkError` or `OSError`."""
        self._file = folder / f"{stats.name}.json"
        self._start = start
        self._stats = stats
        try:
            stored = msgspec.json.decode(self._file.read_bytes(), type=Position)
        except FileNotFoundError:
            stored = None
        except ValueError as error:
            raise SinkError(
                f"{self._file} is damaged ({error}): restore it, or delete it to start anew."
            ) from None
        self._is_new = False
        if stored and stored.topic == topic:
            self.current = stored
            return
        if stored:
            stats.note(f"Its source was {stored.topic}; it now reads {topic} from the {start} record.")
        self._is_new = True
        self.store(Position(topic, epoch_ms()))

    def store(self, position: Position) -> None:
        """Replace the file atomically and durably."""
        temporary = self._file.with_suffix(".tmp")
        with temporary.open("wb") as file:
            file.write(msgspec.json.encode(position))
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self._file)
        folder = os.open(self._file.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
        self.current = position

    def resume(self, source: IntegrationTopic) -> Position:
        """Store and return offsets that the source has now, and report what it has lost. Raises `KafkaIOError`."""
        stored = self.current
        is_new = self._is_new
        self._is_new = False
        starts = source.starts()
        ends = source.ends()
        topic_id = source.id()
        if not stored.offsets:
            if self._start != LATEST:
                offsets = starts
            elif is_new:
                offsets = ends
            else:
                # Producers choose their timestamps, so the time is only the second choice.
                offsets = source.at_time(stored.at_ms)
        elif topic_id != stored.topic_id:
            self._stats.note(f"{source} was replaced by a new topic, which is read from its beginning.")
            offsets = starts
        else:
            offsets = {partition: stored.offsets.get(partition, 0) for partition in starts}
            if ahead := [partition for partition, offset in offsets.items() if offset > ends[partition]]:
                since = source.at_time(stored.at_ms)
                offsets |= {partition: since[partition] for partition in ahead}
                self._stats.note(
                    f"{source} has lost its newest records; it continues with those written since."
                )
            if lost := sum(max(0, starts[partition] - offset) for partition, offset in offsets.items()):
                offsets = {partition: max(offset, starts[partition]) for partition, offset in offsets.items()}
                self._stats.dropped += lost
                self._stats.note(
                    f"Kafka deleted up to {lost} unread records of {source}: raise its retention."
                )
        self.store(Position(source.name, stored.at_ms, topic_id, offsets))
        return self.current


@contextmanager
def locked_folder(folder: Path, seconds: float = _LOCK_SECONDS) -> Iterator[None]:
    """Create the checkpoint folder, and keep other jobs out of it. Raises `SinkError` or `OSError`."""
    (folder / SCRATCH).mkdir(0o700, parents=True, exist_ok=True)
    try:
        held = filelock.FileLock(folder / "job.lock").acquire(timeout=seconds)
    except filelock.Timeout:
        raise SinkError(f"another job uses {folder}: stop it first.") from None
    with held:
        for left in (folder / SCRATCH).glob("query-*"):
            shutil.rmtree(left, ignore_errors=True)
        yield
