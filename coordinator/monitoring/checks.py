"""The health checks of Kafka and the session store. The latter blocks, so never call it in the event loop."""

import time
from collections.abc import Callable, Iterable, Sequence

from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.log_lag import LogLag
from sluicemq.kafka_io.topic_cache import TopicCache
from sluicemq.stores import StoreError, open_store
from sluicemq.stores.port import Store
from sluicemq.telemetry.health import Failure

STALLED_SECONDS = 5.0
"""The longest acceptable append; a leader election takes a second or two."""
BEHIND_SECONDS = 60.0
"""The longest acceptable lag of the store; the sink writes a batch every three seconds."""


class KafkaCheck:
    """Whether appends are acknowledged, and no reader is stalled by a topic that is missing or has no leader."""

    def __init__(
        self, kafka: Kafka, cache: TopicCache, topics: Sequence[str], stalled_for: Callable[[], float]
    ) -> None:
        """`stalled_for` returns for how many seconds no pending append has been acknowledged."""
        self._round_trip = round_trip(kafka)
        self._cache = cache
        self._topics = topics
        self._stalled_for = stalled_for

    def __call__(self) -> Failure | None:
        """Why Kafka is not usable, or None."""
        if (seconds := self._stalled_for()) > self._round_trip.limit(STALLED_SECONDS):
            reason = "Kafka acknowledges nothing: publishes wait, and are not acknowledged to their clients"
            return Failure(reason, time.time() - seconds)
        if (cause := self._cache.outage) is not None:
            return Failure(f"Kafka does not answer: {cause}")
        for topic in self._topics:
            if (problem := self._cache.problem(topic)) is not None:
                return Failure(f"Kafka topic {topic} is unavailable: {problem.str()}")
        return None


class StoreCheck:
    """Whether the session store responds, and the sink keeps up with the log."""

    def __init__(self, url: str, prefix: str, kafka: Kafka, topic: str) -> None:
        """The first check connects."""
        self._url = url
        self._prefix = prefix
        self._kafka = kafka
        self._topic = topic
        self._opened: tuple[Store, LogLag] | None = None
        self._partitions: Iterable[int] = ()

    def __call__(self) -> Failure | None:
        """Why the session store is not usable, or None."""
        try:
            if self._opened is None:
                self._opened = open_store(self._url, prefix=self._prefix), LogLag(self._kafka, self._topic)
                self._partitions = range(self._opened[1].partitions())
            store, lag = self._opened
            positions = {partition: store.partition_position(partition) for partition in self._partitions}
            offsets = {partition: at.next_offset if at else None for partition, at in positions.items()}
            oldest = lag.oldest_missing(offsets, round((time.time() - BEHIND_SECONDS) * 1_000))
        except StoreError as error:
            return Failure(f"the session store does not answer: {error}")
        except KafkaException as error:
            return Failure(f"cannot determine the store's lag: {error.args[0].str()}")
        if oldest is None:
            return None
        return Failure("the store is behind: check that the sink is running", oldest / 1_000)
