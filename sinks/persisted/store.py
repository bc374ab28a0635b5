"""Session store access for the driver and the workers."""

from collections.abc import Iterable
from dataclasses import dataclass

from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.stores import DEFAULT_LIMITS, Limits, Store, open_store


@dataclass(frozen=True)
class StoreSettings:
    """Serializable settings for opening the store."""

    url: str
    """May contain a password."""
    prefix: str = DEFAULT_PREFIX
    """The Kafka topics' prefix, so that two brokers may share a Redis."""
    limits: Limits = DEFAULT_LIMITS

    def open(self) -> Store:
        """Open the store.

        Raises:
            StoreUrlError: The URL is invalid or unsupported.
            StoreUnavailableError: The store is unavailable.
        """
        return open_store(self.url, prefix=self.prefix, limits=self.limits)


def read_positions(store: Store, partitions: Iterable[int]) -> dict[int, int | None]:
    """The stored next offset of each partition.

    Raises:
        StoreUnavailableError: The store is unavailable.
    """
    positions = {partition: store.partition_position(partition) for partition in partitions}
    return {partition: found.next_offset if found else None for partition, found in positions.items()}
