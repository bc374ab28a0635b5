"""One Kafka topic as the router reads it, with Kafka's errors turned into `RouteTableError`."""

import functools
import time
from collections.abc import Iterator
from contextlib import contextmanager

from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, Message
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.routes.changes import Latest
from sluicemq.routes.errors import LogTruncatedError, RouteTableError

SECONDS_TO_ANSWER = 10.0
"""How long a broker may report a stale end offset."""
BLOCK_RECORDS = 100_000
"""Records in a block of changes; limits the Python objects in memory to about 50 MB."""


class RouteLog:
    """`tbmq.client.subscriptions` or another Kafka topic. Every method may raise `RouteTableError`."""

    def __init__(self, bootstrap: Kafka, topic: str) -> None:
        self.bootstrap = bootstrap
        self.topic = topic

    def partitions(self) -> int:
        """The number of partitions."""
        with self._errors():
            return _offsets(self.bootstrap).partition_count(self.topic)

    def starts(self) -> dict[int, int]:
        """The first offset of each partition."""
        with self._errors():
            return _offsets(self.bootstrap).starts(self.topic)

    def ends(self) -> dict[int, int]:
        """The end offset of each partition."""
        with self._errors():
            return _offsets(self.bootstrap).ends(self.topic)

    def bounds(self, partition: int, read_to: int = 0) -> tuple[int, int]:
        """The first offset and the end offset of a partition.

        Args:
            partition: Its number.
            read_to: An offset that the log is known to have reached. A lower end is queried again, because a broker
                can briefly report a new topic as empty.

        Raises:
            LogTruncatedError: The end stays below `read_to`.
        """
        offsets = _offsets(self.bootstrap)
        with self._errors():
            start = offsets.starts(self.topic, [partition])[partition]
            deadline = time.monotonic() + round_trip(self.bootstrap).limit(SECONDS_TO_ANSWER)
            while (end := offsets.end(self.topic, partition)) < read_to:
                if time.monotonic() > deadline:
                    raise LogTruncatedError(
                        f"partition {partition} of {self.topic} ends at {end}, but was read up to {read_to} before"
                    )
                time.sleep(0.05)
        return start, end

    def offset_at(self, partition: int, at_ms: int) -> int:
        """The first offset with a timestamp at or after `at_ms`; the end offset if there is none."""
        with self._errors():
            return _offsets(self.bootstrap).at_time(self.topic, at_ms, [partition])[partition]

    def setting(self, name: str) -> str | None:
        """A setting of the topic; None if the cluster hides it."""
        with self._errors():
            return Metadata(self.bootstrap).setting(name, [self.topic]).get(self.topic)

    def identity(self) -> tuple[str, str]:
        """(cluster id, topic id)."""
        with self._errors():
            return _cluster_id(self.bootstrap), Metadata(self.bootstrap).topic_id(self.topic)

    def existing_topics(self) -> set[str]:
        """The names of all Kafka topics."""
        with self._errors():
            return set(_offsets(self.bootstrap).topics())

    def tail(self, partition: int, start: int, end: int) -> Iterator[Latest]:
        """Read `[start, end)` in blocks, each with the last record of its keys."""
        latest: Latest = {}
        with self._errors():
            for message in RangeReader(self.bootstrap).records(self.topic, partition, start, end):
                latest[message.key() or b""] = (message.offset() or 0, message.value())
                if len(latest) >= BLOCK_RECORDS:
                    yield latest
                    latest = {}
        if latest:
            yield latest

    def records(self, partition: int, start: int, end: int) -> Iterator[Message]:
        """The records in `[start, end)`. Several reads can be open at once."""
        with self._errors():
            yield from RangeReader(self.bootstrap).records(self.topic, partition, start, end)

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except KafkaException as error:
            cause: KafkaError = error.args[0]
            if cause.code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise RouteTableError(
                    f"Kafka topic {self.topic} is missing: run `sluicemq topics create`"
                ) from None
            raise RouteTableError(
                f"cannot read {self.topic} from Kafka at {self.bootstrap}: {cause.str()}"
            ) from None


@functools.cache
def _offsets(kafka: Kafka) -> Offsets:
    return Offsets(kafka)


@functools.cache
def _cluster_id(kafka: Kafka) -> str:
    return Metadata(kafka).cluster_id()
