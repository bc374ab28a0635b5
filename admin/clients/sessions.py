"""An in-memory view of the sessions in `tbmq.client.session`."""

import sys
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

import msgspec

from admin.clients.errors import NotFoundError
from admin.clients.names import SortedNames
from admin.clients.search import matcher
from sluicemq.contracts import session_record, will_record
from sluicemq.contracts.application_progress import Progress, offsets_of
from sluicemq.contracts.login import Login, RefusedLogin
from sluicemq.contracts.session_record import (
    CONNECTED,
    Part,
    SessionRecord,
    StoredWill,
    WillPart,
)
from sluicemq.contracts.will_record import Will
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import QOS, RETAIN
from sluicemq.formats.mount_points import MountPoint, split_client_id


class _Row(msgspec.Struct, gc=False):
    """The fields of a `SessionRecord` that are shown. The others are not even decoded."""

    state: str
    node: str
    connection: str
    expiry: int
    protocol: int
    client_type: str
    connected_at_ms: int
    ended_at_ms: int = 0
    is_persistent: bool = False
    warning: str = ""
    user_name: str | None = None
    address: str = ""
    keep_alive: int = 0
    clean_start: bool = False
    is_cleared: bool = False
    credentials: str = ""
    subject: str = ""
    successor: str = ""
    refused: RefusedLogin | None = None
    will: Will | None = None
    """From the record's headers, as `_summary` leaves it."""

    def record(self) -> SessionRecord:
        return SessionRecord(boot="", **msgspec.structs.asdict(self))


_ROWS = msgspec.json.Decoder(_Row)

SORTS: dict[str, Callable[[str, _Row], object]] = {
    "client_id": lambda client_id, _: client_id,
    "user_name": lambda _, session: session.user_name or "",
    "node": lambda _, session: session.node,
    "state": lambda _, session: session.state,
    "client_type": lambda _, session: session.client_type,
    "protocol": lambda _, session: session.protocol,
    "address": lambda _, session: session.address,
    "connected_at_ms": lambda _, session: session.connected_at_ms,
    "disconnected_at_ms": lambda _, session: session.ended_at_ms,
}
"""Sort keys."""


@dataclass(frozen=True, slots=True)
class ClientQuery:
    """The filters and sort order of a list of sessions."""

    search: str = ""
    """A `search.matcher` pattern for client ids and user names."""
    connected: bool | None = None
    client_type: str | None = None
    node: str | None = None
    sort: str = "client_id"
    descending: bool = False
    tenant: MountPoint | None = None


@dataclass(frozen=True, slots=True)
class ApplicationProgress:
    """An APPLICATION's progress in its Kafka topic."""

    floor: int
    """All records before this offset are acknowledged."""
    done_above: int
    """The number of acknowledged records above the floor."""


class SessionsView:
    """Client id → session. Not thread-safe."""

    def __init__(self) -> None:
        self._sessions: dict[str, _Row] = {}
        self._names = SortedNames()
        self._places: dict[str, ApplicationProgress] = {}
        self._wills: dict[str, dict[str, StoredWill]] = {}
        self._users: Counter[str] = Counter()
        """The number of sessions per user name."""
        self.connected = 0
        """The number of connected clients."""
        self.by_tenant: Counter[str] = Counter()
        self.connected_by_tenant: Counter[str] = Counter()
        """Each tenant's sessions, and those of them that are connected."""

    def __len__(self) -> int:
        return len(self._sessions)

    def take(
        self, key: bytes | None, value: bytes | None, headers: Sequence[tuple[str, bytes | None]] = ()
    ) -> None:
        """Apply the log's next record.

        Raises:
            RecordError: The record is malformed.
        """
        client_id, part = session_record.decode_key(key)
        if isinstance(part, str | int):
            return  # subscriptions have their own view, and inbound QoS 2 state is not shown
        if part is None:
            self._put(client_id, None if value is None else _decode(value, headers))
            return
        record = None if value is None else session_record.decode(key, value, headers)
        if part is Part.PROGRESS:
            self._places.pop(client_id, None)
            if isinstance(record, Progress):
                done = sum(1 for _ in offsets_of(record.acked))
                self._places[client_id] = ApplicationProgress(record.floor, done)
        elif isinstance(part, WillPart):
            self._put_will(client_id, part.connection, record if isinstance(record, StoredWill) else None)

    def get(self, client_id: str) -> SessionRecord | None:
        """A client's session."""
        row = self._sessions.get(client_id)
        return None if row is None else row.record()

    def existing(self, client_id: str) -> SessionRecord:
        """Like `get`, but raises `NotFoundError`."""
        if (session := self.get(client_id)) is None:
            raise NotFoundError(f"client {client_id!r} has no session")
        return session

    def place(self, client_id: str) -> ApplicationProgress | None:
        """A persistent APPLICATION's progress; None if it has not recorded any."""
        return self._places.get(client_id)

    def will(self, client_id: str) -> StoredWill | None:
        """The client's current or pending will, with the payload replaced by its size."""
        if (session := self._sessions.get(client_id)) is None:
            return None
        if session.will is not None:
            return StoredWill(session.connection, session.will)
        return self._wills.get(client_id, {}).get(session.connection)

    def holders(self, selection: str, client_id: str | None = None) -> dict[str, str]:
        """By client id, the credentials of the persistent sessions of some logins (`Login.is_among`)."""
        names = self._sessions if client_id is None else self._sessions.keys() & {client_id}
        return {
            name: row.credentials
            for name in names
            if (row := self._sessions[name]).is_persistent and Login(row.credentials).is_among(selection)
        }

    def find(
        self, query: ClientQuery, offset: int, limit: int
    ) -> tuple[int, list[tuple[str, SessionRecord]]]:
        """The number of matches, and one page of them."""
        sessions = self._sessions
        names = self._matching(query)
        if query.sort != "client_id":
            by = SORTS[query.sort]
            names = sorted(names, key=lambda name: by(name, sessions[name]), reverse=query.descending)  # type: ignore[arg-type,return-value] # each sorts by one type
        elif query.descending:
            names = names[::-1]
        page = names[offset : offset + limit]
        return len(names), [(name, sessions[name].record()) for name in page]

    def _matching(self, query: ClientQuery) -> list[str]:
        """The matching client ids, sorted."""
        sessions = self._sessions
        names = self._names.ordered(sessions)
        if query.tenant is not None:
            names = list(filter(query.tenant.has_client, names))
        if query.node is not None:
            names = [name for name in names if sessions[name].node == query.node]
        if query.client_type is not None:
            names = [name for name in names if sessions[name].client_type == query.client_type]
        if query.connected is not None:
            names = [name for name in names if (sessions[name].state == CONNECTED) is query.connected]
        if query.search:
            is_match = matcher(query.search)
            users = {user for user in self._users if is_match(user)}
            if users:  # rare, so most searches skip the session lookups
                names = [name for name in names if is_match(name) or sessions[name].user_name in users]
            else:
                names = [name for name in names if is_match(name)]
        return names

    def _put(self, client_id: str, session: _Row | None) -> None:
        before = self._sessions.pop(client_id, None)
        if before is not None:
            self._count(client_id, before, -1)
            if before.user_name is not None:
                self._users[before.user_name] -= 1
                if not self._users[before.user_name]:
                    del self._users[before.user_name]
        if session is None:
            if before is not None:
                self._names.remove(client_id)
            return
        if before is None:
            self._names.add(client_id)
        self._count(client_id, session, 1)
        self._sessions[client_id] = session
        if session.user_name is not None:
            self._users[session.user_name] += 1

    def _count(self, client_id: str, session: _Row, sign: int) -> None:
        connected = sign if session.state == CONNECTED else 0
        self.connected += connected
        if tenant := split_client_id(client_id)[0]:
            self.by_tenant[tenant] += sign
            self.connected_by_tenant[tenant] += connected
            if not self.by_tenant[tenant]:
                del self.by_tenant[tenant], self.connected_by_tenant[tenant]

    def _put_will(self, client_id: str, connection: str, kept: StoredWill | None) -> None:
        wills = self._wills.setdefault(client_id, {})
        wills.pop(connection, None)
        if kept is not None:
            wills[connection] = replace(kept, will=_summary(kept.will))
        elif not wills:
            del self._wills[client_id]


def _summary(will: Will) -> Will:
    """The API shows only the payload's size and no properties."""
    headers = tuple(header for header in will.headers if header[0] in (QOS, RETAIN))
    return Will(will.topic, str(len(will.payload)).encode(), headers, will.delay)


def _decode(value: bytes, headers: Sequence[tuple[str, bytes | None]]) -> _Row:
    try:
        row = _ROWS.decode(value)
    except ValueError, RecursionError:
        raise RecordError(session_record.MALFORMED) from None
    row.state, row.node, row.client_type = map(sys.intern, (row.state, row.node, row.client_type))
    will = will_record.decode(headers)
    row.will = None if will is None else _summary(will)
    return row
