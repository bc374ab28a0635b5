"""The id that tells a cluster's session store from any other, whichever URL names it.

It is stored as the position of a partition that Kafka does not have. So it needs no schema of its own, only one of
several concurrent writers succeeds, and it is replicated, backed up and lost together with the messages.
"""

import secrets
from contextlib import suppress

from sluicemq.contracts.persisted_log import PartitionBatch, Position, Repeats
from sluicemq.stores.errors import StalePositionError
from sluicemq.stores.port import Store

_PARTITION = -1
_DIGITS = 12


class IdentifiedStore:
    """Implements `sluicemq.kafka_io.agreement.SessionStore`. Methods block, and may raise `StoreUnavailableError`."""

    def __init__(self, store: Store, url: str) -> None:
        self._store = store
        self.location = location_of(url)

    def read_id(self) -> str | None:
        """The store's id; None if it has none yet, or was emptied."""
        position = self._store.partition_position(_PARTITION)
        return None if position is None else f"{position.next_offset:0{_DIGITS}x}"

    def identify(self, wanted: str | None = None) -> str:
        """Give the store this id, or a random one, unless it has one. Returns the id that it has."""
        while (found := self.read_id()) is None:
            position = Position(int(wanted or secrets.token_hex(_DIGITS // 2), 16), Repeats().to_json())
            with suppress(StalePositionError):
                self._store.write(_PARTITION, PartitionBatch(None, position, {}))
        return found

    def is_unused(self, partitions: int) -> bool:
        """Whether no sink has written to it."""
        return all(self._store.partition_position(number) is None for number in range(partitions))


def location_of(url: str) -> str:
    """A URL without its login and options. It uses no URL parser, which an unescaped password would mislead."""
    scheme, _, rest = url.partition("://")
    login, _, location = rest.rpartition("@")
    if "?" in login:  # the @ may end a password or be inside an option
        location = "…"
    return f"{scheme}://{location.partition('?')[0]}"
