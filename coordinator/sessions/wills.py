"""The stored wills of one partition. Pure.

A will is stored with its CONNECT. If the connection's end triggers it, or its node is lost, one transaction publishes
and deletes it after its delay. Any other end deletes it.

The session's own record *carries* an ordinary will for as long as the connection lasts. Each connect and
each end rewrites that record anyway, so the will needs a record of its own only if it has to wait for its delay.
"""

import heapq
from collections.abc import Iterator
from dataclasses import replace

from coordinator.sessions.effects import PublishWill, Store
from sluicemq.contracts.deadlines import push_deadline
from sluicemq.contracts.session_record import StoredWill, will_key
from sluicemq.contracts.will_record import Will
from sluicemq.formats.headers import USER_PROPERTY, USER_PROPERTY_BYTES

_FREE_BYTES = 1 << 10  # an ordinary will is bounded by the quota of sessions, and is never rejected


def quota_bytes(will: Will) -> int:
    """What a will counts towards `SLUICEMQ_WILLS_MAX_BYTES`."""
    user_properties = len([name for name, _ in will.headers if name.startswith(USER_PROPERTY)])
    return max(will.size + USER_PROPERTY_BYTES * user_properties - _FREE_BYTES, 0)


class StoredWills:
    """Client id → connection → will."""

    def __init__(self) -> None:
        self._wills: dict[str, dict[str, StoredWill]] = {}
        self._carried: dict[str, str] = {}
        """By client id, the connection whose will is in the session's record."""
        self._due: list[tuple[int, str, str]] = []
        """A heap; outdated entries are skipped."""
        self.size = 0
        """The `quota_bytes` of all."""

    def __len__(self) -> int:
        return sum(map(len, self._wills.values()))

    def restore(self, client_id: str, connection: str, stored: StoredWill | None) -> None:
        """Take a record, in the log's order; None for a tombstone."""
        if stored is None:
            self._remove(client_id, connection)
        else:
            self._put(client_id, stored)

    def carry(self, client_id: str, connection: str, will: Will) -> None:
        """Take a will that counts nothing towards the quota, and that its session's record has."""
        self._wills.setdefault(client_id, {})[connection] = StoredWill(connection, will)
        self._carried[client_id] = connection

    def forget_carried(self, client_id: str, connection: str) -> None:
        """While restoring: a newer record of the session follows the one that may have carried a will."""
        if self._carried.get(client_id) == connection:
            self._remove(client_id, connection)

    def of(self, client_id: str, connection: str) -> StoredWill | None:
        """A connection's will."""
        return self._wills.get(client_id, {}).get(connection)

    def growth(self, client_id: str, will: Will | None) -> int:
        """By how much `size` will have grown once a new connection's will has replaced the client's present one."""
        if will is None or not (size := quota_bytes(will)):
            return 0
        return size - max(
            (quota_bytes(stored.will) for stored in self._wills.get(client_id, {}).values()), default=0
        )

    # steps

    def keep(self, client_id: str, connection: str, will: Will | None) -> Iterator[Store]:
        """Store the will of a CONNECT."""
        if will is not None:
            yield self._store(client_id, StoredWill(connection, will))

    def wait(self, client_id: str, stored: StoredWill, due_at_ms: int) -> Store:
        """Schedule a will."""
        return self._store(client_id, replace(stored, due_at_ms=due_at_ms))

    def drop(self, client_id: str, connection: str) -> Iterator[Store]:
        """Delete a will without publishing it."""
        has_record = self._carried.get(client_id) != connection
        if self._remove(client_id, connection) is not None and has_record:
            yield Store(will_key(client_id, connection), None)

    def settle_waiting(self, client_id: str, back_at_ms: int) -> Iterator[PublishWill | Store]:
        """The session was resumed at this time: publish the wills due by then and drop the others [MQTT-3.1.3-9]."""
        for stored in list(self._wills.get(client_id, {}).values()):
            if stored.due_at_ms is None:
                continue
            is_due = stored.due_at_ms <= back_at_ms
            yield from (self.publish if is_due else self.drop)(client_id, stored.connection)

    def publish(self, client_id: str, connection: str) -> Iterator[PublishWill | Store]:
        """Publish and delete a will."""
        stored = self.of(client_id, connection)
        if stored is not None:
            yield PublishWill(client_id, stored)
            yield from self.drop(client_id, connection)

    # time

    @property
    def next_deadline_ms(self) -> int | None:
        """The earliest time to call `due`; None if nothing is scheduled."""
        return self._due[0][0] if self._due else None

    def due(self, now_ms: int, most: int, most_bytes: int) -> Iterator[PublishWill | Store]:
        """Publish due wills, up to a count and an approximate size."""
        while self._due and self._due[0][0] <= now_ms and most > 0 and most_bytes > 0:
            at_ms, client_id, connection = heapq.heappop(self._due)
            stored = self.of(client_id, connection)
            if stored is not None and stored.due_at_ms == at_ms:
                most = most - 1
                most_bytes = most_bytes - stored.will.size
                yield from self.publish(client_id, connection)

    def _store(self, client_id: str, stored: StoredWill) -> Store:
        self._put(client_id, stored)
        return Store(will_key(client_id, stored.connection), stored)

    def _put(self, client_id: str, stored: StoredWill) -> None:
        self._remove(client_id, stored.connection)
        self.size += quota_bytes(stored.will)
        self._wills.setdefault(client_id, {})[stored.connection] = stored
        if stored.due_at_ms is not None:
            entry = stored.due_at_ms, client_id, stored.connection
            push_deadline(self._due, entry, len(self._wills), self._is_scheduled)

    def _is_scheduled(self, entry: tuple[int, str, str]) -> bool:
        at_ms, client_id, connection = entry
        stored = self.of(client_id, connection)
        return stored is not None and stored.due_at_ms == at_ms

    def _remove(self, client_id: str, connection: str) -> StoredWill | None:
        wills = self._wills.get(client_id, {})
        stored = wills.pop(connection, None)
        if self._carried.get(client_id) == connection:
            del self._carried[client_id]
        elif stored is not None:
            self.size -= quota_bytes(stored.will)
        if not wills:
            self._wills.pop(client_id, None)
        return stored
