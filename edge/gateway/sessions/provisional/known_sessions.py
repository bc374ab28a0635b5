"""The persistent sessions that an edge has served. Offline, they decide Session Present, and who may connect."""

from collections import OrderedDict

from edge.gateway.spool.spool import Spool
from sluicemq.contracts import typed_json
from sluicemq.contracts.login import NO_LOGIN, Login
from sluicemq.contracts.session_event import NEVER
from sluicemq.contracts.wall_clock import machine_ms

_PREFIX = "session/"
_LOCAL = "local-session/"
_LOGIN = "session-login/"
_LIMIT = 100_000  # sessions; the least recently used one is forgotten


class KnownSessions:
    """One note in the spool for each: when the session expires, or empty if that is not known. Another has its login.

    The time is the machine's, because an edge that starts offline has no other.
    """

    def __init__(self, spool: Spool) -> None:
        self._spool = spool
        self._expiries = OrderedDict((key, at) for key, at in spool.notes.items() if key.startswith(_PREFIX))

    def __contains__(self, client_id: str) -> bool:
        at_ms = self._expiries.get(_PREFIX + client_id)
        return at_ms is not None and (not at_ms or int(at_ms) > machine_ms())

    def is_of_another(self, client_id: str, login: Login) -> bool:
        """Whether it knows a session under this id that another login had last."""
        note = self._spool.notes.get(_LOGIN + client_id)
        if note is None or client_id not in self:
            return False
        return not typed_json.load(Login, note, "a session's login").admits(login)

    def connected(self, client_id: str, expiry: int, login: Login = NO_LOGIN) -> None:
        """A client was accepted, with this session expiry in seconds."""
        self._set(_PREFIX + client_id, b"" if expiry else None)
        if expiry:
            self._set_login(client_id, login)
        if len(self._expiries) > _LIMIT:
            self._set(next(iter(self._expiries)), None)

    def forget(self, client_id: str) -> None:
        """The session does not exist."""
        self._set(_PREFIX + client_id, None)

    def disconnected(self, client_id: str, expiry: int) -> None:
        """Its session begins to expire."""
        if expiry != NEVER and (key := _PREFIX + client_id) in self._expiries:
            self._set(key, b"%d" % (machine_ms() + expiry * 1_000) if expiry else None)

    def is_local(self, client_id: str) -> bool:
        """Whether the session began offline, so that the cluster cannot know it yet."""
        return _LOCAL + client_id in self._spool.notes

    def set_local(self, client_id: str, is_local: bool) -> None:
        """Record whether only this edge knows the session."""
        if is_local != self.is_local(client_id):
            self._spool.note(_LOCAL + client_id, b"" if is_local else None)

    def _set(self, key: str, value: bytes | None) -> None:
        if self._expiries.pop(key, None) != value:
            self._spool.note(key, value)
        if value is not None:
            self._expiries[key] = value
        else:
            self.set_local(key.removeprefix(_PREFIX), False)
            self._set_login(key.removeprefix(_PREFIX), NO_LOGIN)

    def _set_login(self, client_id: str, login: Login) -> None:
        note = typed_json.dump(login) if login.credentials else None
        if note != self._spool.notes.get(_LOGIN + client_id):
            self._spool.note(_LOGIN + client_id, note)
