"""How far each integration has read: one record for each, in the cluster's own Kafka.

Spark's own checkpoint is disposable, as in the sinks. It is not synced to disk, cannot begin while its source is down,
and does not notice that a topic was replaced.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import filelock
import msgspec

from sinks.errors import SinkError
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.positions import LATEST
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.integration_positions import read_positions, write_positions
from sluicemq.kafka_io.integration_topic import IntegrationTopic
from sluicemq.telemetry.integrations import IntegrationStats

SCRATCH = "scratch"
"""The subfolder for Spark's checkpoints."""
_LOCK_SECONDS = 30.0  # a job outlives its killed JVM briefly


@dataclass(frozen=True)
class Position:
    """The value of a record."""

    topic: str
    at_ms: int
    """When it was stored. It replaces offsets that are unknown or no longer valid."""
    topic_id: str = ""
    offsets: dict[int, int] = field(default_factory=dict)
    """The next one of each partition; empty until the topic has been reached."""


class StoredPosition:
    """One integration's position in its source topic. Every method may raise `KafkaIOError`."""

    def __init__(
        self, kafka: Kafka, topics: KafkaTopics, topic: str, start: str, stats: IntegrationStats
    ) -> None:
        """`kafka` and `topics` are the cluster's own, and `topic` is the source."""
        self._kafka = kafka
        self._topics = topics
        self._start = start
        self._stats = stats
        self._is_new = True
        self._is_loaded = False
        self.current = Position(topic, epoch_ms())

    def load(self, folder: Path) -> None:
        """Read it once, or else store the time of the job's start. Raises `SinkError` or `OSError` too."""
        if self._is_loaded:
            return
        name = self._stats.name
        is_first_attempt = self._is_new
        self._is_new = False
        file = folder / f"{name}.json"  # where releases up to 0.6.0 kept the same JSON
        stored: Position | None
        if file.exists():
            stored = _decode(file.read_bytes(), f"{file} is damaged: restore it, or delete it")
        else:
            with self._reaching_kafka():
                text = read_positions(self._kafka, self._topics).get(name)
            problem = f"Its position in {self._topics.positions} is damaged: rename the integration"
            stored = _decode(text, problem) if text else None
        topic = self.current.topic
        if stored and stored.topic != topic:
            self._stats.note(
                f"Its source was {stored.topic}; it now reads {topic} from the {self._start} record."
            )
            stored = None
        self.store(stored or self.current)
        file.unlink(missing_ok=True)
        self._is_new = is_first_attempt and stored is None
        self._is_loaded = True

    def store(self, position: Position) -> None:
        """Replace it."""
        with self._reaching_kafka():
            write_positions(
                self._kafka, self._topics, {self._stats.name: msgspec.json.encode(position).decode()}
            )
        self.current = position

    def resume(self, source: IntegrationTopic) -> Position:
        """Store and return offsets that the source has now, and report what it has lost."""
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
    def _reaching_kafka(self) -> Iterator[None]:
        try:
            yield
        except KafkaException as error:
            raise KafkaNotReadyError(
                f"Cannot reach its position in {self._topics.positions} at {self._kafka}: {error.args[0].str()}."
            ) from None


def _decode(text: str | bytes, problem: str) -> Position:
    try:
        return msgspec.json.decode(text, type=Position)
    except ValueError as error:
        raise SinkError(f"{problem} to start anew ({error}).") from None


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
