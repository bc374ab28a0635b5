"""Counts each client's records in flight, so that a CONNACK or a connection's end can wait for them."""

from collections import Counter
from collections.abc import Callable

from sluicemq.contracts.link.port import Done, Result


class PendingRecords:
    """A record is pending until it is durable or rejected."""

    def __init__(self) -> None:
        self._count: Counter[str] = Counter()
        self._waiting: dict[str, list[Callable[[], None]]] = {}

    def __contains__(self, client_id: str) -> bool:
        return client_id in self._count

    def begin(self, client_id: str, done: Done) -> Done:
        """Count a record. Returns the callback to append it with, which calls `done` first."""
        self.add(client_id)

        def settle(result: Result) -> None:
            done(result)
            self.done(client_id)

        return settle

    def add(self, client_id: str) -> None:
        """Count a record; `done` must follow."""
        self._count[client_id] += 1

    def when_none(self, client_id: str, settled: Callable[[], None]) -> None:
        """Call back once the client has no pending record, which may be now."""
        if client_id in self._count:
            self._waiting.setdefault(client_id, []).append(settled)
        else:
            settled()

    def done(self, client_id: str) -> None:
        """Settle a record that `add` has counted."""
        self._count[client_id] -= 1
        if not self._count[client_id]:
            del self._count[client_id]
            for settled in self._waiting.pop(client_id, ()):
                settled()
