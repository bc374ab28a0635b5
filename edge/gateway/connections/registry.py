"""The node's connections, from their authenticated CONNECT until their session is released."""

from collections.abc import Iterator, Sequence

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_handle import Phase, SessionHandle


class ConnectionRegistry:
    """Only `edge.gateway.sessions` adds and removes connections."""

    def __init__(self) -> None:
        self._by_id: dict[str, Connection] = {}
        self._queues: dict[str, list[SessionHandle]] = {}

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[Connection]:
        """Iterate over a snapshot."""
        return iter(list(self._by_id.values()))

    def __getitem__(self, handle: SessionHandle) -> Connection:
        return self._by_id[handle.id]

    def get(self, connection_id: str) -> Connection | None:
        """A connection in any phase."""
        return self._by_id.get(connection_id)

    def connected(self, client_id: str) -> Connection | None:
        """The client's newest connection, if it holds the session."""
        queue = self._queues.get(client_id)
        return self._by_id[queue[-1].id] if queue and queue[-1].phase is Phase.CONNECTED else None

    def queue(self, client_id: str) -> Sequence[SessionHandle]:
        """A client's handles, oldest first. Only the first may hold the session."""
        return self._queues.get(client_id, ())

    def add(self, connection: Connection, handle: SessionHandle) -> None:
        """Give a connection its handle, and queue it."""
        connection.handle = handle
        connection.id = handle.id
        self._by_id[handle.id] = connection
        self._queues.setdefault(handle.client_id, []).append(handle)

    def remove(self, handle: SessionHandle) -> None:
        """Forget a connection."""
        del self._by_id[handle.id]
        queue = self._queues[handle.client_id]
        queue.remove(handle)
        if not queue:
            del self._queues[handle.client_id]
