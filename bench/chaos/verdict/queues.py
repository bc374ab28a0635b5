"""What waited in the queue of a DEVICE or a share group while nobody was connected, and what its limit could drop."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from bench.chaos.history import CLOCK_ERROR, NEVER, History, Message, Session
from bench.chaos.verdict.excuses import Cause, Excuse
from bench.chaos.verdict.health import DUE, Deadlines, Health
from bench.chaos.verdict.periods import Period, outside
from bench.chaos.verdict.repeats import copies_of
from bench.chaos.verdict.subscriptions import Reception, covers, held, receptions

_ROUTED_ON = 60.0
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
    positions: Sequence[float]
    """`Entry.latest` of all that waited, ascending."""


class Queue:
    """The queue of a persistent DEVICE, or of a share group of them. For other receivers it never overflows."""

    def __init__(
        self,
        history: History,
        health: Health,
        deadlines: Deadlines,
        sessions: Sequence[Session],
        group: str = "",
    ) -> None:
        self.name = group or sessions[0].client
        self.sessions = sessions
        self._history, self._health, self._deadlines, self._group = history, health, deadlines, group

    def dropping(self, appended_at: float, gone_at: float) -> list[Cause]:
        """The overflows, latest first, that can have dropped what was appended no earlier than some time."""
        return [
            one.cause
            for one in reversed(self.overflows)
            if one.absence.overlaps(appended_at, gone_at) and self._is_in_excess(one, appended_at)
        ]

    def _is_in_excess(self, overflow: Overflow, appended_at: float) -> bool:
        # What a group takes back is appended again, so any of its messages can be the oldest.
        older = 0 if self._group else bisect_left(overflow.positions, appended_at)
        return len(overflow.positions) - older > self._history.limits.stored

    @cached_property
    def overflows(self) -> list[Overflow]:
        """In the order of time."""
        found, limit = [], self._history.limits.stored
        for absence in self._absences() if len(self.entries) > limit else ():
            waiting = [one.latest for one in self.entries if absence.overlaps(one.earliest, one.gone_at)]
            if (
                len(waiting) >= limit
            ):  # At the limit, those that were received but not acknowledged exceed it.
                event = f"the absence of {self.name} from {absence.start:.1f} s to {absence.end:.1f} s"
                cause = Cause(Excuse.LIMIT, event, absence.end, len(waiting) - limit)
                found.append(Overflow(absence, cause, sorted(waiting)))
        return found

    @cached_property
    def entries(self) -> list[Entry]:
        """Everything that may have been in it."""
        if not any(one.is_persistent and not one.is_application for one in self.sessions):
            return []
        if self._group:
            return list(self._shared_entries())
        return [
            entry for one in receptions(self._history, self.sessions[0]) for entry in self._own_entries(one)
        ]

    def _absences(self) -> list[Period]:
        present = []
        for session in self.sessions:
            unsubscribed = outside(held(session.changes, NEVER)) if self._group else []
            present += outside([*self._health.absences(session, aftermath=0), *unsubscribed])
        return outside(present)

    def _shared_entries(self) -> Iterator[Entry]:
        copies = copies_of(self.sessions)
        for topic, messages in self._history.published.items():
            for message in messages if covers(self._group, topic) else ():
                arrived = copies.get((topic, message.number))
                at = arrived[0].arrival.at if arrived else NEVER
                yield from self._entries_of(message, at, at if arrived else self._deadlines.due_at(message))

    def _own_entries(self, reception: Reception) -> Iterator[Entry]:
        for message in reception.messages:
            at = reception.first_at.get(message.number, NEVER)
            if at < NEVER:
                yield from self._entries_of(message, at, at)
            elif max(reception.levels(message.sent_at - _ROUTED_ON, _latest(message))) >= 0:
                gone_at = min(reception.overtaken_at(message, 1), self._deadlines.due_at(message))
                yield from self._entries_of(message, NEVER, gone_at)
        if any(message.retain for message in reception.messages):  # Each SUBSCRIBE queues a copy.
            for change in (one for one in reception.changes if one.qos):
                due_at = self._deadlines.clock.after(change.sent_at, DUE)
                yield Entry(change.sent_at, change.acknowledged_at, NEVER, due_at)

    def _entries_of(self, message: Message, received_at: float, gone_at: float) -> Iterator[Entry]:
        earliest = appended_from(message)
        yield Entry(earliest, _latest(message), received_at, gone_at)
        for _ in range(1, message.max_copies):
            yield Entry(
                earliest, self._health.ready_at(message) + DUE, NEVER, self._deadlines.due_at(message)
            )


def appended_from(message: Message) -> float:
    """The earliest time at which a message can have entered a queue."""
    return message.sent_at + max(message.delay - CLOCK_ERROR, 0)


def _latest(message: Message) -> float:
    return max(message.delivered_at, message.acknowledged_at)
