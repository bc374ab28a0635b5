"""What waited in the queue of a DEVICE or a share group while nobody was connected, and what its limit could drop."""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from tests.chaos.history import CLOCK_ERROR, GATEWAY, KAFKA, NEVER, STORE, History, Message, Session
from tests.chaos.verdict.excuses import Cause, Excuse
from tests.chaos.verdict.health import DUE, RECENT, Deadlines, Health
from tests.chaos.verdict.periods import Period, outside
from tests.chaos.verdict.repeats import Copy, copies_of
from tests.chaos.verdict.subscriptions import Reception, covers, held, receptions

_ROUTED_ON = 30.0
"""Seconds for which the router can still fill a queue after an UNSUBSCRIBE: until its next rollover."""


class Entry(NamedTuple):
    """Something that may have been in a queue."""

    earliest: float
    latest: float
    """It was appended between these times."""
    received_at: float
    gone_at: float
    """When it had certainly left the queue."""


class Overflow(NamedTuple):
    """An absence in which a queue may have exceeded its limit."""

    absence: Period
    cause: Cause
    """Its bound is the excess."""
    since: float
    """What was routed before this was not in the queue."""
    positions: Sequence[float]
    """`Entry.latest` of all that waited, ascending."""


class Queue:
    """The queue of a persistent DEVICE, or of a share group of them. For other receivers it never overflows."""

    def __init__(
        self,
        history: History,
        health: Health,
        deadlines: Deadlines,
        publishes: Mapping[tuple[str, int], int],
        sessions: Sequence[Session],
        group: str = "",
    ) -> None:
        """`publishes` is from `most_copies`. Without a group, there is one session."""
        self._publishes = publishes
        self.name = group or sessions[0].client
        self.sessions = sessions
        self._history, self._health, self._deadlines, self._group = history, health, deadlines, group

    def dropping(self, appended_at: float, routed_at: float, gone_at: float) -> list[Cause]:
        """The overflows, latest first, that can have dropped what was appended between the first two times."""
        return [
            overflow.cause
            for overflow in reversed(self.overflows)
            if overflow.absence.overlaps(appended_at, gone_at)
            and overflow.since < routed_at
            and self._is_in_excess(overflow, appended_at)
        ]

    def may_have_trimmed(self, message: Message, until: float) -> bool:
        """Whether the limit can have removed a message from the store. A client can then still get it from the log."""
        appended_at = appended_from(message)
        if self._group:
            return bool(self.dropping(appended_at, message.routed_at, until))
        with_newer = sum(appended_at <= entry.latest and entry.earliest <= until for entry in self.entries)
        return with_newer > self._history.limits.stored

    def _is_in_excess(self, overflow: Overflow, appended_at: float) -> bool:
        # What a group takes back is appended again, so any of its messages can be the oldest.
        older = 0 if self._group else bisect_left(overflow.positions, appended_at)
        return len(overflow.positions) - older > self._history.limits.stored

    @cached_property
    def overflows(self) -> list[Overflow]:
        """In the order of time."""
        found, limit = [], self._history.limits.stored
        for absence in self._absences() if len(self.entries) > limit else ():
            since = self._parked_since(absence) if self._group else -NEVER
            waiting = [
                entry.latest
                for entry in self.entries
                if absence.overlaps(entry.earliest, entry.gone_at) and since < entry.latest
            ]
            # At the limit, those that were received but not acknowledged exceed it.
            if len(waiting) >= limit:
                event = f"the absence of {self.name} from {absence.start:.1f} s to {absence.end:.1f} s"
                cause = Cause(Excuse.LIMIT, event, absence.end, len(waiting) - limit)
                found.append(Overflow(absence, cause, since, sorted(waiting)))
        return found

    def _parked_since(self, absence: Period) -> float:
        """Older messages are with members, and safe from the limit, unless some were just being handed over."""
        delays = self._history.failed(absence.start, absence.start, (GATEWAY, KAFKA, STORE))
        since = min([absence.start, *(delay.began_at for delay in delays)]) - RECENT
        for member in self.sessions:
            moves = [
                at
                for connection in member.connections
                for at in (connection.accepted_at, connection.ended_at)
            ]
            returns = [member.ended_at, *(change.sent_at for change in member.changes if change.qos is None)]
            if any(since < at < absence.start for at in moves) or any(
                since < at < absence.end for at in returns
            ):
                return -NEVER
        return since

    @cached_property
    def entries(self) -> list[Entry]:
        """Everything that may have been in it."""
        if not any(session.is_persistent and not session.is_application for session in self.sessions):
            return []
        if self._group:
            return list(self._shared_entries())
        return [
            entry
            for reception in receptions(self._history, self.sessions[0])
            for entry in self._own_entries(reception)
        ]

    def _absences(self) -> list[Period]:
        present = []
        for session in self.sessions:
            unsubscribed = outside(held(session.changes, session.ended_at)) if self._group else []
            present += outside([*self._health.unattended(session), *unsubscribed])
        gone_at = max(session.discarded_at for session in self.sessions)
        return outside([*present, Period(gone_at, NEVER)])

    def _shared_entries(self) -> Iterator[Entry]:
        copies = copies_of(self.sessions)
        for topic, messages in self._history.published.items():
            for message in messages if covers(self._group, topic) else ():
                arrived = copies.get((topic, message.number), ())
                yield from self._entries_of(message, arrived, self._deadlines.due_at(message))

    def _own_entries(self, reception: Reception) -> Iterator[Entry]:
        copies, forgotten = defaultdict(list), set()
        for arrival in reception.live:
            if arrival.is_forgotten:
                forgotten.add(arrival.number)
            else:
                copies[arrival.number].append(Copy(reception.session, arrival))
        for message in (message for message in reception.messages if message.qos):
            arrived, gone_at = copies[message.number], self._deadlines.due_at(message)
            if message.number in forgotten:  # It stays in the queue, however many others pass it.
                gone_at = NEVER
            elif not arrived and message.max_copies == 1:
                gone_at = min(gone_at, reception.overtaken_at(message, 1))
            if arrived or max(reception.levels(message.sent_at - _ROUTED_ON, message.routed_at)) > 0:
                yield from self._entries_of(message, arrived, gone_at)
        if any(message.retain for message in reception.messages):  # Each SUBSCRIBE queues a copy.
            subscribes = [change for change in reception.changes if change.qos]
            next_at = [*(subscribe.sent_at for subscribe in subscribes[1:]), NEVER]
            for change, until in zip(subscribes, next_at, strict=False):
                due_at = self._deadlines.clock.after(change.sent_at, DUE)
                copies = (arrival.at for arrival in reception.arrivals if arrival.retain)
                at = next((at for at in copies if change.sent_at < at <= min(due_at, until)), NEVER)
                yield Entry(change.sent_at, change.acknowledged_at, at, min(at, due_at))

    def _entries_of(self, message: Message, copies: Sequence[Copy], gone_at: float) -> Iterator[Entry]:
        """One for each time that it was published. Only an acknowledgement that reaches the node removes one."""
        arrived = [copy.arrival.at for copy in copies if not copy.arrival.is_unacknowledged]
        held_until = [copy.connection.ended_at for copy in copies if copy.arrival.is_unacknowledged]
        gone_at = max([gone_at, *held_until])
        for index in range(min(message.max_copies, self._publishes.get((message.topic, message.number), 1))):
            latest = self._health.ready_at(message) + DUE if index else message.routed_at
            at = arrived[index] if index < len(arrived) else NEVER
            yield Entry(appended_from(message), latest, at, gone_at if at == NEVER else at)


def most_copies(history: History) -> Counter[tuple[str, int]]:
    """By topic and number, the most live copies in one session. A resent message was published no more often."""
    most = Counter[tuple[str, int]]()
    for session in history.sessions:
        most |= Counter((arrival.topic, arrival.number) for arrival in session.arrivals if not arrival.retain)
    return most


def appended_from(message: Message) -> float:
    """The earliest time at which a message can have entered a queue."""
    return message.sent_at + max(message.delay - CLOCK_ERROR, 0)
