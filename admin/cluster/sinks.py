"""The offsets of sinks, which store them in their database instead of a consumer group."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.stores import StoreError, StoreUnavailableError, StoreUrlError, open_store
from sluicemq.stores.port import Store
from sluicemq.stores.store_id import IdentifiedStore
lazy from sluicemq.stores.historical import StatisticsStore
lazy from sluicemq.stores.messages import MessageStore


@dataclass(frozen=True)
class SinkUrls:
    """The URLs of the sinks' databases; None if not configured."""

    store: str | None = None
    """The session store."""
    messages: str | None = None
    statistics: str | None = None


class Sinks:
    """Opens each database on first use, so that an unavailable one does not affect the others."""

    def __init__(self, urls: SinkUrls, topics: KafkaTopics) -> None:
        """Does not connect yet."""
        self._urls = urls
        self._topics = topics
        self._statistics: StatisticsStore | None = None
        self._messages: MessageStore | None = None
        self._store: Store | None = None

    @property
    def has_statistics(self) -> bool:
        """Whether a statistics store is configured."""
        return self._urls.statistics is not None

    def statistics(self) -> StatisticsStore:
        """Return the statistics store. Blocking.

        Raises:
            StoreError: The store is not configured or is unavailable.
        """
        if self._statistics is None:
            self._statistics = StatisticsStore(self._urls.statistics or "")
        return self._statistics

    @property
    def has_messages(self) -> bool:
        """Whether a message store is configured."""
        return bool(self._urls.messages)

    def messages(self) -> MessageStore:
        """Return the message store. Blocking.

        Raises:
            StoreError: The store is not configured or is unavailable.
        """
        if self._messages is None:
            self._messages = MessageStore(self._urls.messages or "")
        return self._messages

    def names(self) -> dict[str, str]:
        """The sinks with a configured database, and the Kafka topic that each reads."""
        urls = self._urls
        topics = self._topics
        sinks = {
            "sink of persistent sessions": (urls.store, topics.persisted),
            "sink of messages": (urls.messages, topics.publishes),
            "sink of statistics": (urls.statistics, topics.historical),
        }
        return {name: topic for name, (url, topic) in sinks.items() if url is not None}

    def check_versions(self) -> None:
        """Raise `StoreVersionError` for a database of another release, which would otherwise look unavailable."""
        for name in self.names():
            with suppress(StoreUnavailableError, StoreUrlError):
                self._positions(name, [0])

    def positions(self, name: str, partitions: Iterable[int]) -> dict[int, int | None] | None:
        """A sink's next offsets; None while its database is unavailable."""
        try:
            return self._positions(name, partitions)
        except StoreError:
            return None

    def store_id(self) -> str | None:
        """The session store's id; empty if it has none, None if it is not configured or is unavailable."""
        try:
            return (
                (IdentifiedStore(self._session_store(), url).read_id() or "")
                if (url := self._urls.store)
                else None
            )
        except StoreError:
            return None

    def close(self) -> None:
        """Close the databases."""
        for store in (self._statistics, self._messages, self._store):
            if store is not None:
                store.close()

    def _session_store(self) -> Store:
        if self._store is None:
            self._store = open_store(self._urls.store or "", prefix=self._topics.prefix)
        return self._store

    def _positions(self, name: str, partitions: Iterable[int]) -> dict[int, int | None]:
        topic = self.names()[name]
        if topic == self._topics.historical:
            return self.statistics().positions(partitions)
        if topic == self._topics.publishes:
            return self.messages().positions(partitions)
        return _persisted(self._session_store(), partitions)


def _persisted(store: Store, partitions: Iterable[int]) -> dict[int, int | None]:
    found = {partition: store.partition_position(partition) for partition in partitions}
    return {
        partition: None if position is None else position.next_offset for partition, position in found.items()
    }
