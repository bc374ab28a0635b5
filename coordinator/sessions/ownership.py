"""Ownership of one partition's sessions: a pure state machine, `apply(event) -> effects`.

MQTT allows one connection for a client id, but a device can reconnect to any node while its old connection still looks
alive. So one owner decides for each client id, from the order of events in one Kafka partition.

For example, `pump` is connected to gw1, loses its radio link, and connects to gw2. If gw2 accepted it at once, gw1
could still write an acknowledgement for it, or send it a QoS 2 message that gw2 sends too. So gw2's request waits, and
the owner asks gw1 to disconnect. gw1 makes its last acknowledgements durable and reports the end, with what it had
sent. Only then is gw2 granted the session, which continues exactly there. If gw1 never answers, its loss takes the
place of its report (membership.py).

A session is in one of two states, or there is none:

    (none) ──connect──► CONNECTED ──ended──► OFFLINE ──expiry──► (none)
                            ▲                   │
                            └──────connect──────┘

While a session is CONNECTED, a new connection waits as `pending`, and the holder's node is asked to disconnect. The
grant follows the holder's end or the loss of its node, so at most one connection is granted (I7). A will is published
from here, when its delay or its session ends (I8). Presence reports each step into and out of CONNECTED, and a
persistent session's end.

It does no I/O and reads no clock, so a new owner continues exactly from the last commit.
"""

import heapq
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any

from coordinator.sessions.commands import changed, reply
from coordinator.sessions.effects import (
    Answer,
    Clear,
    Disconnect,
    Effect,
    PublishPresence,
    PublishWill,
    Store,
    Subscribe,
    Unsubscribe,
)
from coordinator.sessions.late_events import is_superseded, may_be_abandoned, restored
from coordinator.sessions.logins import excludes
from coordinator.sessions.presence import Presence
from coordinator.sessions.quotas import Quotas, is_counted_application
from coordinator.sessions.records import SessionRecords
from coordinator.sessions.removals import Leftovers, Removals
from coordinator.sessions.returns.state import ShareReturns
from coordinator.sessions.subscriptions import SessionSubscriptions
from coordinator.sessions.wills import StoredWills, quota_bytes
from sluicemq.contracts import presence_record
from sluicemq.contracts.application_progress import Progress, updated
from sluicemq.contracts.command_answer import DONE, MOVED, NO_SESSION, NOT_CONNECTED
from sluicemq.contracts.deadlines import push_deadline
from sluicemq.contracts.integration_session import marking_filter
from sluicemq.contracts.login import RefusedLogin
from sluicemq.contracts.presence_record import (
    CLEAN_START,
    DELETED,
    EXPIRED,
    NEW_SESSION,
    NODE_LOST,
    RESUMED,
    TYPE_CHANGED,
    UNKNOWN,
)
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.session_event import (
    ADMINISTRATIVE_ACTION,
    APPLICATION,
    CHANGE,
    CLEAR,
    DISCONNECT,
    HAND_OVER,
    NOT_AUTHORIZED,
    SESSION_TAKEN_OVER,
    ApplicationProgress,
    ChangeWanted,
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
    DisconnectWanted,
    ExchangesChanged,
    Granted,
    GroupsWritten,
    LoginChecked,
    LoginCheckRequested,
    QueuedLate,
    Rejected,
    SessionEvent,
    SharesAnnounced,
    SharesDeclined,
    Subscribed,
    Subscription,
    Unsubscribed,
)
from sluicemq.contracts.session_record import (
    CONNECTED,
    OFFLINE,
    InboundExchange,
    KeyPart,
    Part,
    PendingReturn,
    ReturnPart,
    SessionPart,
    SessionRecord,
    StoredWill,
    WillPart,
    exchange_key,
    idle_session,
    progress_key,
    session_key,
    subscription_key,
)
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from sluicemq.contracts.will_record import Will

QUOTA_EXCEEDED = 0x97
"""The reason code when the quota of sessions or of wills is reached."""

REMOVAL_DELAY_MS = 600_000
"""How long an APPLICATION's Kafka topic outlives the session by default."""

MOST_WILL_BYTES = 16 << 20
"""Approximate bytes of wills and presence in one step, which keeps its transaction well within the timeout."""

MOST_EFFECTS = 20_000
"""A step ends no further session once it has this many effects, because CONNECTs wait for its transaction."""

_NO_SESSIONS = Census()

_CLIENT_IDENTIFIER_NOT_VALID = 0x85

Process = tuple[str, str]
"""A node id and the id of one of its incarnations, which records store as `boot`."""


class Ownership:
    """The sessions of one partition."""

    def __init__(
        self,
        removal_delay_ms: int = REMOVAL_DELAY_MS,
        quotas: Quotas | None = None,
        *,
        has_presence: bool = False,
        has_applications: Callable[[str], bool] = lambda _group: False,
    ) -> None:
        """`quotas` is None without session limits."""
        self._quotas = quotas
        self._has_applications = has_applications
        self._applications = 0
        self._sessions = SessionRecords()
        self._subscriptions = SessionSubscriptions()
        self._inbound: dict[str, set[int]] = {}
        self._held: dict[Process, set[str]] = {}
        """Client ids by the incarnation that has their connection."""
        self._waiting: set[str] = set()
        """Clients with a pending connection."""
        self._expiries: list[tuple[int, str]] = []
        """A heap; outdated entries are skipped."""
        self._progress: dict[str, Progress] = {}
        """The positions of persistent applications."""
        self._wills = StoredWills()
        self._presence = Presence(is_enabled=has_presence)
        self.removals = Removals(removal_delay_ms)
        """Applications whose Kafka topic is to be removed."""
        self._leftovers = Leftovers(removal_delay_ms)
        self.returns = ShareReturns(
            self._sessions, self._subscriptions.decoded, self._progress, self._store, self._answer_withheld
        )
        """What has to return to share groups."""

    def __len__(self) -> int:
        return len(self._sessions)

    @property
    def census(self) -> Census:
        """How many sessions there are."""
        return Census(len(self._sessions), self._applications)

    @property
    def records(self) -> SessionRecords:
        """For counting them."""
        return self._sessions

    @property
    def will_bytes(self) -> int:
        """What its wills count towards their quota."""
        return self._wills.size

    def check(self) -> None:
        """Assert that the indexes agree with the sessions. The simulation calls it after each event."""
        for process, client_ids in self._held.items():
            assert client_ids, "a process without connections is forgotten"
            for session in map(self._sessions.__getitem__, client_ids):
                assert session.state != OFFLINE, "no process holds an offline session"
                assert (session.node, session.boot) == process, "a session has one holder"
        for client_id in self._waiting:
            assert self._sessions[client_id].pending is not None, "a waiting client has a pending connection"
        assert 0 <= self._applications <= len(self._sessions), "each application has a session"

    # what was stored

    def restore(self, client_id: str, part: KeyPart, record: SessionRecord | SessionPart | None) -> None:
        """Take a record of `tbmq.client.session`, in the log's order, before anything is applied."""
        if isinstance(record, Subscription):
            self._subscriptions.decoded.setdefault(client_id, {})[record.filter] = record
            if is_group(record.filter):
                self.returns.changed(client_id)
        elif isinstance(part, ReturnPart):
            self.returns.put(client_id, part.name, record if isinstance(record, PendingReturn) else None)
        elif isinstance(record, InboundExchange):
            self._inbound.setdefault(client_id, set()).add(record.id)
        elif isinstance(record, Progress):
            self._progress[client_id] = record
        elif isinstance(part, WillPart):
            self._wills.restore(
                client_id, part.connection, record if isinstance(record, StoredWill) else None
            )
        elif part is None:
            self._restore_session(client_id, record if isinstance(record, SessionRecord) else None)
        elif part is Part.PROGRESS:
            self._progress.pop(client_id, None)
        elif isinstance(part, str):
            self._subscriptions.decoded.get(client_id, {}).pop(part, None)
        elif isinstance(part, int):
            self._inbound.get(client_id, set()).discard(part)

    def _restore_session(self, client_id: str, session: SessionRecord | None) -> None:
        if (before := self._sessions.get(client_id)) is not None:
            self._wills.forget_carried(client_id, before.connection)
        self._put(client_id, session)
        if session is None or session.will is None:
            return
        if self._wills.of(client_id, session.connection) is None:  # A record of its own would be newer.
            self._wills.carry(client_id, session.connection, session.will)

    def restore_encoded(self, client_id: str, value: bytes) -> None:
        """In place of `restore`, take the last record of an unshared subscription. It is decoded when it is used."""
        self._subscriptions.restore_encoded(client_id, value)

    def restore_if_idle(self, client_id: str, value: bytes) -> bool:
        """The same for the last record of the session itself; False if that has to be decoded now."""
        has_groups = client_id in self._subscriptions.decoded or client_id in self.returns
        if has_groups or (idle := idle_session(value)) is None:
            return False
        self._sessions.put_encoded(client_id, value)
        if (at_ms := idle.expires_at_ms) is not None:
            heapq.heappush(self._expiries, (at_ms, client_id))
        return True

    def session(self, client_id: str) -> SessionRecord | None:
        """A client's current session."""
        return self._sessions.get(client_id)

    def subscriptions(self, client_id: str) -> tuple[Subscription, ...]:
        """The subscriptions of a session that outlives its connection."""
        return tuple(self._subscriptions.of(client_id).values())

    def inbound(self, client_id: str) -> tuple[int, ...]:
        """The packet ids of its QoS 2 exchanges that are not released yet."""
        return tuple(sorted(self._inbound.get(client_id, ())))

    # events

    def apply(
        self, client_id: str, event: SessionEvent, now_ms: int, others: Census = _NO_SESSIONS
    ) -> list[Effect]:
        """The effects of an event. `others` counts the sessions of all other partitions, for the quotas."""
        if isinstance(event, ConnectRequested) and self._exceeds_quota(client_id, event, others):
            return [rejection(client_id, event, QUOTA_EXCEEDED)]
        return list(_APPLIERS[type(event)](self, client_id, event, now_ms))

    def _exceeds_quota(self, client_id: str, event: ConnectRequested, others: Census) -> bool:
        quotas = self._quotas
        if quotas is None:
            return False
        session = self._sessions.get(client_id)
        if session is None and quotas.rejects_for_tenant(client_id):
            return True
        if quotas.rejects(session, event, self.census + others):
            return True
        return quotas.rejects_will(self._wills.size, self._wills.growth(client_id, event.will))

    def _connect(self, client_id: str, event: ConnectRequested, now_ms: int) -> Iterator[Effect]:
        session = self._sessions.get(client_id)
        if session is not None and excludes(session, event.login, now_ms):
            yield self._note_refusal(client_id, event, now_ms)
            yield rejection(client_id, event, NOT_AUTHORIZED)
            return
        if session is not None and is_superseded(event, session, now_ms):
            yield rejection(client_id, event, SESSION_TAKEN_OVER)
            return
        if session is not None and may_be_abandoned(event, session):
            yield Answer(
                event.node, client_id, Rejected(event.connection, SESSION_TAKEN_OVER, wants_repeat=True)
            )
            return
        if event.is_stranger and marking_filter(client_id) in self._subscriptions.of(client_id):
            yield rejection(client_id, event, _CLIENT_IDENTIFIER_NOT_VALID)
            return
        if session is None or session.state == OFFLINE:
            if event.will is not None and not quota_bytes(event.will):
                self._wills.carry(client_id, event.connection, event.will)
                yield from self._grant(client_id, event, now_ms, event.will)
            else:
                yield from self._wills.keep(client_id, event.connection, event.will)
                yield from self._grant(client_id, event, now_ms)
            return
        if session.connection == event.connection:
            return
        yield Disconnect(session.node, DisconnectWanted(client_id, session.connection))
        if session.pending is not None:
            yield rejection(client_id, session.pending, SESSION_TAKEN_OVER)
            yield from self._wills.drop(client_id, session.pending.connection)
        yield from self._wills.keep(client_id, event.connection, event.will)
        yield self._store(client_id, replace(session, pending=replace(event, will=None)))
        if session.node == event.node and session.boot != event.boot:
            # A node id has one incarnation at a time, so the holder has ended.
            yield from self._release_lost(client_id, now_ms)

    def _check_login(self, client_id: str, event: LoginCheckRequested, now_ms: int) -> Iterator[Effect]:
        session = self._sessions.get(client_id)
        is_allowed = session is None or not excludes(session, event.login, now_ms)
        if not is_allowed:
            yield self._note_refusal(client_id, event, now_ms)
        yield Answer(event.node, client_id, LoginChecked(event.connection, is_allowed))

    def _note_refusal(
        self, client_id: str, event: ConnectRequested | LoginCheckRequested, now_ms: int
    ) -> Store:
        refused = RefusedLogin(event.login, event.address, now_ms)
        return self._store(client_id, replace(self._sessions[client_id], refused=refused))

    def _ended(self, client_id: str, event: ConnectionEnded, now_ms: int) -> Iterator[Effect]:
        if event.queue_floor is not None and not self._is_of_session(client_id, event.connection):
            yield from self.returns.ended_late(client_id, event.connection, event.queue_floor)
        session = self._sessions.get(client_id)
        if session is None or session.state == OFFLINE:
            return
        if session.pending is not None and session.pending.connection == event.connection:
            yield self._store(client_id, replace(session, pending=None))
            yield from self._wills.drop(client_id, event.connection)
            return
        if session.connection != event.connection:
            return
        expiry = session.expiry if event.expiry is None else event.expiry
        # Another incarnation (a restart, or a fence) knows only that the connection is gone.
        is_known = event.boot == session.boot
        if not is_known:
            sent = None
        elif event.is_unfed:
            sent = _known_sent(session)
        else:
            sent = event.sent
        if event.is_sent_partial and (
            session.client_type == APPLICATION or self.returns.may_have_messages(client_id)
        ):
            sent = None  # it is partly a guess, which must not count as certain
        has_resumed = is_known and event.expiry is not None
        if has_resumed and event.history != session.history:
            session = self._sessions[client_id] = replace(session, history=event.history)
        if is_known and not event.is_will_left:
            yield from self._wills.drop(client_id, event.connection)
        yield from self._disconnected(client_id, (event.reason or UNKNOWN) if is_known else NODE_LOST, now_ms)
        yield from self._release(client_id, expiry, event.at_ms, now_ms, sent)

    def _subscribed(self, client_id: str, event: Subscribed, _now_ms: int) -> Iterator[Effect]:
        if self._is_of_session(client_id, event.connection):
            if event.history is not None:
                yield self._store(client_id, replace(self._sessions[client_id], history=event.history))
            held = self._subscriptions.to_change(client_id)
            for subscription in event.subscriptions:
                held[subscription.filter] = subscription
                yield Store(subscription_key(client_id, subscription.filter), subscription, can_wait=True)

    def _unsubscribed(self, client_id: str, event: Unsubscribed, _now_ms: int) -> Iterator[Effect]:
        if self._is_of_session(client_id, event.connection):
            held = self._subscriptions.of(client_id)
            for filter in event.filters:
                if (before := held.pop(filter, None)) is not None:
                    yield from self.returns.removed(client_id, before)
                    yield Store(subscription_key(client_id, filter), None, can_wait=True)
                    # `repair` may have undone the node's tombstone.
                    if self._sessions[client_id].state == OFFLINE:
                        yield Unsubscribe(client_id, filter)

    def _groups_written(self, client_id: str, event: GroupsWritten, _now_ms: int) -> Iterator[Effect]:
        """A lost node can have put its client back into groups that the session has left, or has ended in."""
        if self._is_of_session(client_id, event.connection) and self._sessions[client_id].state == CONNECTED:
            return
        held = self._subscriptions.of(client_id)
        if left := [group for group in event.groups if group not in held]:
            yield from (Unsubscribe(client_id, group) for group in left)
            yield from self.returns.queued_late(client_id, QueuedLate(()))

    def _exchanges_changed(self, client_id: str, event: ExchangesChanged, _now_ms: int) -> Iterator[Effect]:
        if not self._is_of_session(client_id, event.connection):
            return
        unreleased = self._inbound.setdefault(client_id, set())
        for packet_id in event.confirmed:
            is_new = packet_id not in unreleased
            unreleased.add(packet_id)
            yield Store(
                exchange_key(client_id, packet_id), InboundExchange(packet_id), can_wait=True, is_new=is_new
            )
        for packet_id in event.released:
            if packet_id in unreleased:
                unreleased.remove(packet_id)
                yield Store(exchange_key(client_id, packet_id), None, can_wait=True)

    def _progressed(self, client_id: str, event: ApplicationProgress, _now_ms: int) -> Iterator[Effect]:
        if self._is_of_session(client_id, event.connection):
            if (stored := self._progress.get(client_id)) is None:
                yield from self.returns.application_began(client_id, event.progress.floor)
            progress = updated(stored, event.progress) if stored else event.progress
            self._progress[client_id] = progress
            yield Store(progress_key(client_id), progress)

    def _declined(self, client_id: str, event: SharesDeclined, _now_ms: int) -> Iterator[Effect]:
        if self._is_of_session(client_id, event.connection):
            yield from self.returns.declined(client_id, event)

    def _announced(self, client_id: str, event: SharesAnnounced, _now_ms: int) -> Iterator[Effect]:
        if self._is_of_session(client_id, event.connection):
            stored = self._store(client_id, replace(self._sessions[client_id], announced=event.ranges))
            yield replace(stored, can_wait=True)

    def _queued_late(self, client_id: str, event: QueuedLate, _now_ms: int) -> Iterator[Effect]:
        return self.returns.queued_late(client_id, event)

    def _commanded(self, client_id: str, event: CommandGiven, now_ms: int) -> Iterator[Effect]:
        session = self._sessions.get(client_id)
        if session is None:
            yield reply(event, NO_SESSION)
        elif event.action == HAND_OVER and session.credentials != event.holder:
            yield reply(event, MOVED)
        elif event.action == HAND_OVER:
            yield self._store(client_id, replace(session, successor=event.successor))
            yield reply(event, DONE)
        elif event.action == CHANGE and session.state == CONNECTED:
            wanted = ChangeWanted(
                client_id, session.connection, event.command, event.subscriptions, event.filters
            )
            yield Answer(session.node, client_id, wanted)  # whose gateway replies
        elif event.action == CHANGE:
            held = self._subscriptions.to_change(client_id)
            earlier = list(held.values())
            yield from changed(client_id, session, held, event, self._has_applications)
            for before in earlier:
                yield from self.returns.removed(client_id, before)
        elif event.action == CLEAR and session.state == OFFLINE:
            yield from self._end(client_id, _known_sent(session), DELETED, now_ms)
            yield reply(event, DONE)
        elif event.action == CLEAR or (event.action == DISCONNECT and session.state == CONNECTED):
            if event.action == CLEAR:
                yield self._store(client_id, replace(session, is_cleared=True))
            wanted_end = DisconnectWanted(client_id, session.connection, reason_code=ADMINISTRATIVE_ACTION)
            yield Disconnect(session.node, wanted_end)
            yield reply(event, DONE)
        elif event.action == DISCONNECT:
            yield reply(event, NOT_CONNECTED)

    def repair(self, client_id: str, filter: str) -> list[Effect]:
        """Undo a tombstone in the subscription log if an offline session still has that subscription."""
        held = self._subscriptions.of(client_id).get(filter)
        session = self._sessions.get(client_id)
        return restored(client_id, session, held) if held and session else []

    # timers and lost nodes

    @property
    def next_deadline_ms(self) -> int | None:
        """When `expire` may have something to do; None for never."""
        deadlines = [self._expiries[0][0]] if self._expiries else []
        others = (timers.next_deadline_ms for timers in (self.removals, self._leftovers, self._wills))
        return min([*deadlines, *(at for at in others if at is not None)], default=None)

    def expire(self, now_ms: int, most: int = 1_000) -> list[Effect]:
        """End up to `most` expired sessions, oldest first; also publish and delete what is due."""
        effects: list[Effect] = [
            *self.removals.due(now_ms, self.returns),
            *self._wills.due(now_ms, most, MOST_WILL_BYTES),
        ]
        leftovers = (
            (client_id, self._sessions.get(client_id)) for client_id in self._leftovers.due(now_ms, most)
        )
        unused = (
            client_id for client_id, session in leftovers if session is None or not session.is_persistent
        )
        effects += (
            Clear(client_id, is_leftovers=True)
            for client_id in unused
            if not self.returns.is_clearing(client_id)
        )
        room = MOST_WILL_BYTES
        while self._expiries and self._expiries[0][0] <= now_ms and most > 0 and room > 0:
            if len(effects) >= MOST_EFFECTS:
                break
            at_ms, client_id = heapq.heappop(self._expiries)
            session = self._sessions.get(client_id)
            if session is not None and session.expires_at_ms == at_ms:
                ended = list(self._end(client_id, _known_sent(session), EXPIRED, now_ms))
                effects += ended
                most = most - 1
                room = room - _published_bytes(ended)
        return effects

    def _is_expiry(self, entry: tuple[int, str]) -> bool:
        at_ms, client_id = entry
        session = self._sessions.get(client_id)
        return session is not None and session.expires_at_ms == at_ms

    @property
    def processes(self) -> set[Process]:
        """The incarnations that hold a session here, or wait for one."""
        return set(self._held) | {
            (pending.node, pending.boot) for _, pending in self._pending_of(self._waiting)
        }

    @property
    def is_waiting(self) -> bool:
        """Whether a takeover is pending."""
        return bool(self._waiting)

    @property
    def contested(self) -> dict[str, SessionRecord]:
        """By client id, the sessions that a pending connection waits for."""
        return {client_id: self._sessions[client_id] for client_id in self._waiting}

    def connections(self, process: Process) -> OrderedDict[str, str]:
        """By connection id, the clients for which an incarnation holds or awaits a session."""
        held = sorted(self._held.get(process, ()))
        found = OrderedDict((self._sessions[client_id].connection, client_id) for client_id in held)
        for client_id, pending in self._pending_of(self._waiting):
            if (pending.node, pending.boot) == process:
                found[pending.connection] = client_id
        return found

    def lose(
        self, process: Process, now_ms: int, most: int = 1_000, only: OrderedDict[str, str] | None = None
    ) -> list[Effect]:
        """Drop a lost node's pending connections, and release up to `most` of its sessions.

        This is the last step of a `Loss`, which names the `connections` that it has fenced in `only`. Those that are
        done are removed there, so each call costs only its own share.
        """
        lost = self.connections(process) if only is None else only
        effects: list[Effect] = []
        for client_id, pending in list(self._pending_of(self._waiting)):
            if lost.pop(pending.connection, None) is not None:
                effects.append(self._store(client_id, replace(self._sessions[client_id], pending=None)))
                effects += self._wills.drop(client_id, pending.connection)
        room = MOST_WILL_BYTES
        while lost and most > 0 and room > 0 and len(effects) < MOST_EFFECTS:
            connection, client_id = lost.popitem(last=False)
            if client_id in self._held.get(process, ()) and self._is_of_session(client_id, connection):
                released = list(self._release_lost(client_id, now_ms))
                effects += released
                most = most - 1
                room = room - _published_bytes(released)
        return effects

    # steps

    def _disconnected(self, client_id: str, reason: str, now_ms: int) -> Iterable[Effect]:
        """The presence of a connection's end."""
        session = self._sessions[client_id]
        return self._presence.changed(client_id, session, presence_record.OFFLINE, reason, now_ms)

    def _release_lost(self, client_id: str, now_ms: int) -> Iterator[Effect]:
        session = self._sessions[client_id]
        yield from self._disconnected(client_id, NODE_LOST, now_ms)
        yield from self._release(client_id, session.expiry, now_ms, now_ms, None)

    def _release(
        self, client_id: str, expiry: int, ended_at_ms: int, now_ms: int, sent: tuple[int, ...] | None
    ) -> Iterator[Effect]:
        """End the session's connection and grant the pending one. `sent` is None if unknown."""
        session = self._sessions[client_id]
        pending = session.pending
        if expiry and not session.is_cleared:
            offline = replace(
                session,
                state=OFFLINE,
                expiry=expiry,
                ended_at_ms=ended_at_ms,
                pending=None,
                will=None,
                sent=sent or (),
                is_sent_unknown=sent is None,
            )
            stored = self._store(client_id, offline)
            if pending is None:
                yield stored
            yield from self._settle_will(client_id, offline, pending.at_ms if pending else now_ms)
            if sent is None:
                yield from self._leave_groups(client_id, session)
        else:
            yield from self._end(client_id, sent, DELETED if session.is_cleared else EXPIRED, now_ms)
        if pending is not None:
            yield from self._grant(client_id, pending, now_ms)

    def _grant(
        self, client_id: str, connect: ConnectRequested, now_ms: int, carried_will: Will | None = None
    ) -> Iterator[Effect]:
        session = self._sessions.get(client_id)
        successor = ""
        refused = None
        if session is not None and session.login.admits(connect.login):
            # A handover stays open while the old login returns, even if that starts a new session.
            successor = session.successor
            refused = session.refused
        if session is not None:
            if (reason := _reason_to_end(session, connect, now_ms)) is not None:
                yield from self._end(client_id, _known_sent(session), reason, now_ms)  # [MQTT-3.1.2-4]
                session = None
            else:
                yield from self._wills.settle_waiting(client_id, connect.at_ms)
        granted = SessionRecord(
            CONNECTED,
            connect.node,
            connect.boot,
            connect.connection,
            connect.expiry,
            connect.protocol,
            connect.client_type,
            connect.received_at_ms,
            is_persistent=connect.expiry > 0 or (session is not None and session.is_persistent),
            warning=connect.warning,
            user_name=connect.user_name,
            credentials=connect.credentials,
            address=connect.address,
            keep_alive=connect.keep_alive,
            clean_start=connect.clean_start,
            sent=() if session is None else session.sent,
            is_sent_unknown=session is not None and session.is_sent_unknown,
            packet_ids=() if session is None else session.packet_ids,
            has_left_group=session is not None and session.has_left_group,
            announced=() if session is None else session.announced,
            history=None if session is None else session.history,
            will=carried_will,
            subject=connect.subject,
            successor=successor,
            refused=refused,
        )
        yield self._store(client_id, granted)
        reason = NEW_SESSION if session is None else RESUMED
        yield from self._presence.changed(client_id, granted, presence_record.ONLINE, reason, now_ms)
        if granted.is_persistent and granted.client_type == APPLICATION:
            yield from self.removals.cancel(client_id)
        if not self.returns.waits_for_clearing(client_id):
            moved = session is not None and session.node != connect.node
            yield self._answer(client_id, session_present=session is not None, moved=moved)

    def _answer_withheld(self, client_id: str) -> Iterator[Effect]:
        """An ended session's queue is cleared, so the next session's connection can be accepted.

        No client has seen that session yet. It counts as present only if an administrator has subscribed it.
        """
        has_subscriptions = bool(self.subscriptions(client_id))
        if self._sessions[client_id].state == CONNECTED:
            yield self._answer(client_id, session_present=has_subscriptions, moved=has_subscriptions)

    def _answer(self, client_id: str, *, session_present: bool, moved: bool) -> Answer:
        session = self._sessions[client_id]
        answer = Granted(
            client_id,
            session.connection,
            session_present,
            session.expiry,
            self.subscriptions(client_id),
            self.inbound(client_id),
            moved=moved,
            sent=session.sent,
            is_sent_unknown=session.is_sent_unknown,
            application=self._progress.get(client_id),
            packet_ids=session.packet_ids,
            history=session.history,
            announced=session.announced,
        )
        return Answer(session.node, client_id, answer)

    def _settle_will(self, client_id: str, offline: SessionRecord, back_at_ms: int) -> Iterator[Effect]:
        """Publish or schedule an ended connection's will. `back_at_ms` is when the client reconnected, or now."""
        stored = self._wills.of(client_id, offline.connection)
        if stored is None:
            return
        due_at_ms = offline.ended_at_ms + stored.will.delay * 1_000
        if due_at_ms <= back_at_ms or not stored.will.delay:
            yield from self._wills.publish(client_id, offline.connection)
        else:
            yield self._wills.wait(client_id, stored, due_at_ms)

    def _leave_groups(self, client_id: str, session: SessionRecord) -> Iterator[Effect]:
        """Mark a client as offline in its share groups, because its node could not."""
        kind = APPLICATION_KIND if session.client_type == APPLICATION else DEVICE_KIND
        for subscription in self.subscriptions(client_id):
            if is_group(subscription.filter):
                yield Subscribe(client_id, session.node, subscription, kind)

    def _end(
        self, client_id: str, sent: tuple[int, ...] | None, reason: str, now_ms: int
    ) -> Iterator[Effect]:
        """Delete the session and all its state. `sent` is None if unknown."""
        session = self._sessions[client_id]
        yield from self._wills.publish(client_id, session.connection)  # [MQTT-3.1.2-8]
        if session.is_persistent:
            yield from self._presence.changed(client_id, session, presence_record.ENDED, reason, now_ms)
        yield from self.returns.ended(client_id, sent)
        for filter in self._subscriptions.pop(client_id):
            yield Unsubscribe(client_id, filter)
            yield Store(subscription_key(client_id, filter), None)
        for packet_id in sorted(self._inbound.pop(client_id, ())):
            yield Store(exchange_key(client_id, packet_id), None)
        if self._progress.pop(client_id, None) is not None:
            yield Store(progress_key(client_id), None)
        if session.is_persistent and session.client_type == APPLICATION:
            yield self.removals.queue(client_id, now_ms)
        elif session.is_persistent:
            if not self.returns.is_clearing(client_id):
                yield Clear(client_id)
            self._leftovers.queue(client_id, now_ms)
        yield self._store(client_id, None)

    def _is_of_session(self, client_id: str, connection: str) -> bool:
        session = self._sessions.get(client_id)
        return session is not None and session.connection == connection

    def _pending_of(self, clients: Iterable[str]) -> Iterator[tuple[str, ConnectRequested]]:
        for client_id in sorted(clients):
            pending = self._sessions[client_id].pending
            if pending is not None:
                yield client_id, pending

    def _store(self, client_id: str, session: SessionRecord | None) -> Store:
        self._put(client_id, session)
        return Store(session_key(client_id), session)

    def _put(self, client_id: str, session: SessionRecord | None) -> None:
        before = self._sessions.pop(client_id, None)
        self._applications += _applications(session) - _applications(before)
        if before is not None and before.state != OFFLINE:
            held = self._held[before.node, before.boot]
            held.discard(client_id)
            if not held:
                del self._held[before.node, before.boot]
        self._waiting.discard(client_id)
        if session is not None:
            self._add(client_id, session)
        self.returns.changed(client_id)

    def _add(self, client_id: str, session: SessionRecord) -> None:
        self._sessions[client_id] = session
        if session.state != OFFLINE:
            self._held.setdefault((session.node, session.boot), set()).add(client_id)
        elif session.expires_at_ms is not None:
            push_deadline(
                self._expiries, (session.expires_at_ms, client_id), len(self._sessions), self._is_expiry
            )
        if session.pending is not None:
            self._waiting.add(client_id)


def _applications(session: SessionRecord | None) -> int:
    return int(session is not None and is_counted_application(session))


def _known_sent(session: SessionRecord) -> tuple[int, ...] | None:
    return None if session.is_sent_unknown else session.sent


def _reason_to_end(session: SessionRecord, connect: ConnectRequested, now_ms: int) -> str | None:
    """None if the CONNECT resumes the session."""
    if session.has_expired(now_ms):
        return EXPIRED
    if connect.clean_start:
        return CLEAN_START
    if connect.client_type != session.client_type:
        return TYPE_CHANGED  # the two types queue their messages in different places
    return None


def _published_bytes(effects: Iterable[Effect]) -> int:
    return sum(
        effect.stored.will.size if isinstance(effect, PublishWill) else effect.change.size
        for effect in effects
        if isinstance(effect, PublishWill | PublishPresence)
    )


def rejection(client_id: str, connect: ConnectRequested, reason: int) -> Answer:
    """The answer that rejects a CONNECT."""
    return Answer(connect.node, client_id, Rejected(connect.connection, reason))


_APPLIERS: dict[type, Callable[[Ownership, str, Any, int], Iterator[Effect]]] = {
    ConnectRequested: Ownership._connect,
    LoginCheckRequested: Ownership._check_login,
    ConnectionEnded: Ownership._ended,
    Subscribed: Ownership._subscribed,
    Unsubscribed: Ownership._unsubscribed,
    GroupsWritten: Ownership._groups_written,
    ExchangesChanged: Ownership._exchanges_changed,
    ApplicationProgress: Ownership._progressed,
    SharesDeclined: Ownership._declined,
    SharesAnnounced: Ownership._announced,
    QueuedLate: Ownership._queued_late,
    CommandGiven: Ownership._commanded,
}
