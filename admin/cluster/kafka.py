"""Queries for topics, groups and offsets, on connections that the API's threads share."""

import threading
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from admin.errors import KafkaUnavailableError
from admin.kafka_topics import TopicAdministration, topic_administration
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.admin.inspection import Group, Inspector
from sluicemq.kafka_io.offsets import Offsets, Partition

__all__ = ["Group", "KafkaObserver"]

_PAUSE_SECONDS = 2.0
"""After a failed connection attempt, queries fail at once for this long."""


@dataclass
class KafkaObserver:
    """Blocking queries, serialized across threads. Each can raise `KafkaUnavailableError`."""

    bootstrap: Kafka
    _inspector: Inspector | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _retry_at: float = 0.0

    def __post_init__(self) -> None:
        self._round_trip = round_trip(self.bootstrap)
        self._offsets = Offsets(self.bootstrap, committed=False)

    @contextmanager
    def topics(self) -> Iterator[TopicAdministration]:
        """Open an admin client to create and delete topics."""
        with topic_administration(self.bootstrap) as administration:
            yield administration

    def partitions(self, prefix: str = "") -> dict[str, list[dict[str, Any]]]:
        """The partition metadata of each Kafka topic whose name has this prefix."""
        with self._connected() as inspector:
            return {name: found for name, found in inspector.partitions().items() if name.startswith(prefix)}

    def configs(self, names: Collection[str]) -> dict[str, dict[str, str]]:
        """Each topic's configuration overrides."""
        with self._connected() as inspector:
            return {name: state.config for name, state in inspector.describe(names).items()}

    def sizes(self, partitions: Mapping[str, Iterable[int]]) -> dict[str, int]:
        """By Kafka topic, the bytes of one replica."""
        with self._connected() as inspector:
            return inspector.sizes(partitions)

    def bounds(self, places: Iterable[Partition]) -> dict[Partition, tuple[int, int]]:
        """The start and end offsets of partitions."""
        wanted = set(places)
        with self._connected():
            starts = self._offsets.starts_of(wanted)
            ends = self._offsets.ends_of(wanted)
        return {place: (starts[place], end) for place, end in ends.items()}

    def ends(self, places: Iterable[Partition]) -> dict[Partition, int]:
        """The end offsets of partitions."""
        if not (wanted := set(places)):
            return {}
        with self._connected():
            return self._offsets.ends_of(wanted)

    def group_names(self) -> list[str]:
        """All consumer groups, by name."""
        with self._connected() as inspector:
            return inspector.group_names()

    def groups(self, names: Collection[str]) -> list[Group]:
        """Describe consumer groups."""
        with self._connected() as inspector:
            return inspector.groups(names)

    def close(self) -> None:
        """Disconnect."""
        with self._lock:
            self._drop()

    @contextmanager
    def _connected(self) -> Iterator[Inspector]:
        if not self._lock.acquire(timeout=self._round_trip.patience()):
            raise KafkaUnavailableError(f"Timed out waiting for Kafka at {self.bootstrap}.")
        try:
            self._inspector = self._inspector or self._connect()
            yield self._inspector
        except KafkaIOError as error:
            self._drop()
            raise KafkaUnavailableError(f"{str(error).rstrip('.')}.") from error
        except KafkaException as error:
            self._drop()
            raise KafkaUnavailableError(
                f"Cannot get offsets from Kafka at {self.bootstrap}: {error.args[0].str()}."
            ) from error
        finally:
            self._lock.release()

    def _connect(self) -> Inspector:
        unreachable = KafkaUnavailableError(
            f"No Kafka answers at {self.bootstrap}: check the address and that it runs."
        )
        if time.monotonic() < self._retry_at:
            raise unreachable
        try:
            if not self._round_trip.seconds:
                self._offsets.topics()  # measures the round trip, on which the limits for connecting depend
            return Inspector(self.bootstrap, self._round_trip.limit(self._round_trip.request_seconds))
        except (KafkaIOError, KafkaException) as error:
            self._retry_at = time.monotonic() + _PAUSE_SECONDS
            if isinstance(error, KafkaException):
                raise unreachable from error
            raise

    def _drop(self) -> None:
        inspector = self._inspector
        self._inspector = None
        if inspector is not None:
            inspector.close()
