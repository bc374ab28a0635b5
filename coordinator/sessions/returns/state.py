"""What the sessions of one partition have to return to share groups. No I/O.

A `PendingReturn` is stored for the messages that a connection has declined, and for what an ended session has left.
An offline member needs none: its session says what was sent. A read counts only if what it was based on is unchanged.

An ended DEVICE's queue is cleared only with its last return, because the sink then deletes it. The client's next
persistent session would receive that queue, so its connection is not accepted before. A clean session's queue
has a key of its own, so nobody waits for that.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from coordinator.sessions.effects import Clear, Effect, Return, Store
from sluicemq.contracts.application_progress import (
    Progress,
    covers,
    only,
    ranges_of,
    unfinished,
    with_completed,
    with_returned,
)
from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.session_event import APPLICATION, DEVICE, QueuedLate, SharesDeclined, Subscription
from sluicemq.contracts.session_record import (
    CONNECTED,
    OFFLINE,
    PendingReturn,
    SessionRecord,
    progress_key,
    return_key,
)
from sluicemq.contracts.shared_record import is_group, member_queue

_MOST_SPANS = 2_000  # bounds the progress record; only mixed QoS after the loss of a node needs more
_ENDED = "ended"  # the name of the entry for an ended DEVICE's whole queue
_ANY_OFFSET = 1 << 62

HasTaker = Callable[[str, str, str], bool]
"""Given a member, its group and its client type, whether another member can take its messages."""


@dataclass(frozen=True, slots=True)
class Read:
    """A request for the next portion of a client's queue."""

    client_id: str
    wanted: PendingReturn
    name: str | None = None
    """That of the stored `wanted`; None for the queue of an offline session."""
    session: SessionRecord | None = None
    progress: Progress | None = None
    """The offline session that it is based on."""
    kept_groups: frozenset[str] = frozenset()
    """Nobody else can take their messages now, so they stay in order where they are."""
    offsets: Sequence[int] | None = None
    overflow: Overflow | None = None
    """Those of the last `Portion`."""

    @property
    def key(self) -> str:
        """That of the queue."""
        return self.wanted.queue or self.client_id

    @property
    def needs_listing(self) -> bool:
        """Whether it is the first read of a DEVICE's whole queue."""
        return self.wanted.client_type != APPLICATION and self.wanted.end is None and self.offsets is None


@dataclass(slots=True)
class Portion:
    """The share groups' messages that a `Read` has found."""

    end: int = 0
    """It covers the queue before this offset."""
    is_last: bool = True
    returned: list[Message] = field(default_factory=list)
    sent: list[Message] = field(default_factory=list)
    """Those that must not go to another member."""
    without_topic: tuple[str, ...] = ()
    """How many belong to a group of APPLICATIONs whose Kafka topic was removed."""
    discarded: int = 0
    """How many other messages end with their session."""
    marks: str | None = None
    """The deduplication state at `end`, if that count needs it."""
    offsets: Sequence[int] | None = None
    """All shared messages of a long or trimmed queue. Finding them takes a pass over the store or the log."""
    overflow: Overflow | None = None
    """It has further shared messages, and has not been searched yet."""


class ShareReturns:
    """A part of `Ownership`, whose tables it shares. A client has one read at a time."""

    def __init__(
        self,
        sessions: Mapping[str, SessionRecord],
        subscriptions: Mapping[str, Mapping[str, Subscription]],
        progress: dict[str, Progress],
        store: Callable[[str, SessionRecord], Store],
        answer: Callable[[str], Iterable[Effect]],
    ) -> None:
        """`answer` accepts the connection, if any, of a session that no longer `waits_for_clearing`."""
        self._answer = answer
        self._sessions = sessions
        self._subscriptions = subscriptions
        self._progress = progress
        self._store_session = store
        self._pending: dict[str, dict[str, PendingReturn]] = {}
        self._due: OrderedDict[str, Read | None] = OrderedDict()
        """The clients to look at, each with the read that would continue its last one."""
        self._reading: set[str] = set()
        self._alone: dict[str, frozenset[str]] = {}
        """Offline members, with the groups in which they wait for another."""
        self._groups_version: int | None = None

    def __contains__(self, client_id: object) -> bool:
        return client_id in self._pending

    def put(self, client_id: str, name: str, pending: PendingReturn | None) -> Store:
        """Add, replace or delete a stored entry."""
        entries = self._pending.setdefault(client_id, {})
        if pending is None:
            entries.pop(name, None)
        else:
            entries[name] = pending
        if not entries:
            del self._pending[client_id]
        self._due.setdefault(client_id)
        return Store(return_key(client_id, name), pending)

    def changed(self, client_id: str) -> None:
        """A session has changed, and may have something to return."""
        self._alone.pop(client_id, None)
        if client_id in self._pending or self._is_unread(client_id):
            self._due.setdefault(client_id)

    def may_have_messages(self, client_id: str) -> bool:
        """Whether a session is, or has been, in a share group."""
        filters = self._subscriptions.get(client_id, ())
        return self._sessions[client_id].has_left_group or any(map(is_group, filters))

    def is_clearing(self, client_id: str) -> bool:
        """Whether a DEVICE's queue belongs to an ended session, and will be cleared after its last return."""
        return _ENDED in self._pending.get(client_id, ())

    def waits_for_clearing(self, client_id: str) -> bool:
        """Whether the client has a new session, which would receive that queue."""
        return self.is_clearing(client_id) and self._has_queue(client_id)

    # events

    def removed(self, client_id: str, before: Subscription) -> Iterator[Effect]:
        """One of a session's subscriptions may have been removed."""
        if is_group(before.filter) and before.filter not in self._subscriptions[client_id]:
            yield self._left_group(client_id)

    def declined(self, client_id: str, event: SharesDeclined) -> Iterator[Effect]:
        """The session's latest connection will never send these messages."""
        session = self._sessions[client_id]
        offsets = sorted(set(event.offsets))
        progress = self._progress.get(client_id)
        if progress is not None:
            # Also from a lost node, whose next report lists them as complete.
            is_unfinished = unfinished(progress)
            offsets = [offset for offset in offsets if is_unfinished(offset, "")]
        if offsets and (progress is not None or session.state == CONNECTED):
            wanted = replace(only(offsets), returned=progress.returned if progress else ())
            pending = PendingReturn(
                connection=session.connection,
                client_type=session.client_type if session.is_persistent else DEVICE,
                progress=wanted,
                end=offsets[-1] + 1,
                queue=_clean_queue(session),
            )
            yield self.put(client_id, f"{session.connection}:{offsets[0]}", pending)
            if progress is not None:  # second, so that a backup finds them in one of the two
                yield self._store_progress(client_id, with_completed(progress, offsets))
            if not session.has_left_group:
                yield self._left_group(client_id)

    def queued_late(self, client_id: str, event: QueuedLate) -> Iterator[Effect]:
        """A dispatcher's messages may have arrived after the last read of a DEVICE's or clean session's queue."""
        queue = event.queue
        name = queue or _ENDED
        session = self._sessions.get(client_id)
        is_in_use = (
            session is not None and _clean_queue(session) == queue if queue else self._has_queue(client_id)
        )
        if (ended := self._pending.get(client_id, {}).get(name)) is not None:
            yield self.put(
                client_id, name, replace(ended)
            )  # A new object, so that a read in progress does not count.
        elif is_in_use:
            yield self._left_group(client_id)
        else:
            yield self.put(
                client_id, name, PendingReturn("", DEVICE, Progress(0), has_ended=True, queue=queue)
            )
        # Those steps find whatever is still queued. An earlier session's end may have cleared the rest.
        if offsets := sorted(set(event.offsets)):
            late = PendingReturn("", DEVICE, only(offsets), end=offsets[-1] + 1, has_ended=True, queue=queue)
            yield self.put(client_id, f"late:{queue}:{offsets[0]}", late)

    def ended(self, client_id: str, sent: tuple[int, ...] | None) -> Iterator[Effect]:
        """Call it before the session's state is deleted. Its queue stays until the entry is done."""
        session = self._sessions[client_id]
        if (progress := self._progress.get(client_id)) is not None:
            name = session.connection
            client_type = APPLICATION
        elif not self.may_have_messages(client_id):
            return
        elif not session.is_persistent or (self._has_queue(client_id) and not self.is_clearing(client_id)):
            name = _clean_queue(session) or _ENDED
            client_type = DEVICE
            progress = Progress(0)
        else:
            return
        announced = session.announced
        if sent is not None:
            announced = ranges_of(offset for offset in sorted(sent) if covers(announced, offset))
        pending = PendingReturn(
            connection=session.connection,
            client_type=client_type,
            progress=progress,
            end=None,  # Return the whole queue.
            sent_at_qos_2=announced,
            has_ended=True,
            queue=_clean_queue(session),
        )
        yield self.put(client_id, name, pending)

    def ended_late(self, client_id: str, connection: str, floor: int) -> Iterator[Effect]:
        """A lost node reports the end of a clean member, which it may have put back into its groups meanwhile."""
        queue = member_queue(connection)
        yield from self.queued_late(client_id, QueuedLate((), queue))
        cleared = PendingReturn("", DEVICE, Progress(floor), end=_ANY_OFFSET, has_ended=True, queue=queue)
        yield self.put(client_id, f"late:{queue}", cleared)

    def application_began(self, client_id: str, start: int) -> Iterator[Effect]:
        """A new session reads the topic from this offset, so that of an earlier one ends there."""
        for name, pending in list(self._pending.get(client_id, {}).items()):
            if pending.client_type == APPLICATION and pending.end is None:
                yield self.put(client_id, name, replace(pending, end=start))

    # reads

    def check_alone(self, has_taker: HasTaker, version: int) -> None:
        """Look again at the offline members that were alone, unless that was done for this version of the groups."""
        if version != self._groups_version:
            self._groups_version = version
            for client_id, groups in list(self._alone.items()):
                client_type = self._sessions[client_id].client_type
                if any(has_taker(client_id, group, client_type) for group in groups):
                    self.changed(client_id)

    def next_read(self, has_taker: HasTaker) -> Read | None:
        """What to read next. Pass its result to `take`."""
        while self._due:
            client_id, read = self._due.popitem(last=False)
            if client_id in self._reading:
                continue  # `take` looks again
            if read is None or not self._is_current(read):
                read = self._first_read(client_id, has_taker)
            if read is not None:
                self._reading.add(client_id)
                return read
        return None

    def take(self, read: Read, portion: Portion | None) -> list[Effect]:
        """The effects of a read; `portion` is None if it failed."""
        self._reading.discard(read.client_id)
        if portion is None or not self._is_current(read):
            self._due[read.client_id] = read
            return []
        if read.name is None:
            return list(self._take_offline(read, portion))
        return list(self._take_stored(read, read.name, portion))

    def _first_read(self, client_id: str, has_taker: HasTaker) -> Read | None:
        if client_id in self._pending:
            reads = (Read(client_id, pending, name) for name, pending in self._pending[client_id].items())
            return next(filter(self._is_current, reads), None)
        if not self._is_unread(client_id):
            return None
        session = self._sessions[client_id]
        progress = self._progress.get(client_id)
        if session.client_type == APPLICATION and progress is None:
            return None
        groups = self._groups(client_id)
        kept = frozenset(
            subscription.filter
            for subscription in groups
            if not has_taker(client_id, subscription.filter, session.client_type)
        )
        if len(kept) == len(groups) and not session.has_left_group:
            self._wait(client_id, kept)
            return None
        wanted = PendingReturn(
            connection=session.connection,
            client_type=session.client_type,
            progress=progress or Progress(0),
            end=None,  # Return the whole queue.
            sent_at_qos_2=session.announced if session.is_sent_unknown else (),
        )
        return Read(client_id, wanted, None, session, progress, kept)

    def _is_current(self, read: Read) -> bool:
        session = self._sessions.get(read.client_id)
        progress = self._progress.get(read.client_id)
        if read.name is None:
            return session is read.session and progress is read.progress
        is_beginning = (
            session is not None
            and (session.state, session.client_type, session.is_persistent) == (CONNECTED, APPLICATION, True)
            and read.wanted.client_type == APPLICATION
            and read.wanted.end is None  # the topic may have the new session's messages already
        )
        return not is_beginning and self._pending.get(read.client_id, {}).get(read.name) is read.wanted

    def _take_stored(self, read: Read, name: str, portion: Portion) -> Iterator[Effect]:
        client_id = read.client_id
        wanted = read.wanted
        session = self._sessions.get(read.client_id)
        is_declined = wanted.client_type != APPLICATION and not wanted.has_ended
        if is_declined and (session is None or session.connection != wanted.connection):
            # They were still queued for the next connection, or for the session's end.
            yield self.put(client_id, name, None)
            return
        yield Return(
            read.key,
            wanted.client_type,
            portion.returned,
            portion.sent,
            portion.without_topic,
            portion.discarded,
        )
        if not portion.is_last:
            rest = self._due[client_id] = _rest(read, portion)
            yield self.put(client_id, name, rest.wanted)
            return
        yield self.put(client_id, name, None)
        if name == wanted.queue:
            yield Clear(
                wanted.queue, is_leftovers=True
            )  # whatever it still has is reported as late, and returns
        elif name == _ENDED:
            yield Clear(client_id, is_leftovers=not wanted.connection)
            if self._has_queue(client_id):
                yield from self._answer(client_id)

    def _take_offline(self, read: Read, portion: Portion) -> Iterator[Effect]:
        client_id = read.client_id
        progress = read.progress
        if portion.returned:
            if progress is not None:
                covered = range(read.wanted.progress.floor, portion.end)
                progress = with_returned(progress, covered, portion.returned, portion.sent)
                if len(progress.returned) > _MOST_SPANS:
                    return
                yield self._store_progress(client_id, progress)
            yield Return(client_id, read.wanted.client_type, portion.returned)
        if not portion.is_last:
            self._due[client_id] = replace(_rest(read, portion), progress=progress)
        elif read.kept_groups:
            self._wait(client_id, read.kept_groups)
        else:
            yield self._store_session(client_id, replace(self._sessions[client_id], has_returned=True))

    def _left_group(self, client_id: str) -> Store:
        session = replace(self._sessions[client_id], has_left_group=True, has_returned=False)
        return self._store_session(client_id, session)

    def _has_queue(self, client_id: str) -> bool:
        """Whether the client has a session whose messages are in `tbmq.msg.persisted`."""
        session = self._sessions.get(client_id)
        return session is not None and session.is_persistent and session.client_type != APPLICATION

    def _is_unread(self, client_id: str) -> bool:
        session = self._sessions.get(client_id)
        if session is None or session.state != OFFLINE or session.has_returned:
            return False
        return self.may_have_messages(client_id)

    def _wait(self, client_id: str, groups: frozenset[str]) -> None:
        self._alone[client_id] = groups
        self._groups_version = None

    def _groups(self, client_id: str) -> list[Subscription]:
        return [
            subscription
            for subscription in self._subscriptions.get(client_id, {}).values()
            if is_group(subscription.filter)
        ]

    def _store_progress(self, client_id: str, progress: Progress) -> Store:
        self._progress[client_id] = progress
        return Store(progress_key(client_id), progress)


def _clean_queue(session: SessionRecord) -> str:
    return "" if session.is_persistent else member_queue(session.connection)


def _rest(read: Read, portion: Portion) -> Read:
    progress = read.wanted.progress
    progress = replace(progress, floor=portion.end, marks=portion.marks or progress.marks)
    return replace(
        read,
        wanted=replace(read.wanted, progress=progress),
        offsets=portion.offsets,
        overflow=portion.overflow,
    )
