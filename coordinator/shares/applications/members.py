"""A group's members at this coordinator's edges. The event loop writes them; the dispatcher's thread reads them."""

import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Member:
    """One connected APPLICATION."""

    client_id: str
    qos: int
    """The QoS granted."""
    node: str
    """The node that it is connected to."""


class Members:
    """The members of one group, and whether a batch is being dispatched to them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._members: dict[Hashable, Member] = {}
        self._is_dispatching = False
        self._settled: list[Callable[[], object]] = []

    def __bool__(self) -> bool:
        return bool(self._members)

    def put(self, connection: Hashable, member: Member) -> None:
        """Add or replace a connection's membership."""
        with self._lock:
            self._members[connection] = member

    def remove(self, connection: Hashable, settled: Callable[[], object]) -> None:
        """Remove a member. `settled` is called, in either thread, once no running batch can write for it."""
        with self._lock:
            self._members.pop(connection, None)
            if self._is_dispatching:
                self._settled.append(settled)
                return
        settled()

    @contextmanager
    def batch(self) -> Iterator[tuple[Member, ...]]:
        """The members for one batch, which must be committed or aborted within the block."""
        with self._lock:
            self._is_dispatching = True
            members = tuple(self._members.values())
        try:
            yield members
        finally:
            with self._lock:
                self._is_dispatching = False
                waiting = self._settled
                self._settled = []
            for settled in waiting:
                settled()
