"""The messages for a target, in order per topic. A suspect's topic is set aside while the others go on. No I/O."""

import math
from bisect import insort
from collections import deque
from collections.abc import Callable, Reversible
from dataclasses import dataclass, field
from operator import attrgetter

from edge.integrations.policy import RefusalPolicy
from edge.integrations.refusals import Refusal, Scope

_YIELD_SECONDS = 3.0  # for which a due suspect gives way to messages that have had no attempt
_PROMPT_SECONDS = 2.0  # for an answer or a reconnect


@dataclass(slots=True, eq=False)
class Queued:
    """A message in a `RetryQueue`."""

    topic: str
    done: Callable[[str | None], None]
    """Called once: with None if the target has it, otherwise with why it never will."""
    qos: int = 1
    """At 0 the target does not answer."""
    number: int = field(default=0, init=False)
    attempt: int = field(default=0, init=False)
    sent_at: float = field(default=0.0, init=False)
    is_accepted: bool = field(default=False, init=False)
    """Ahead of a suspect. Unless that is diverted, it is repeated, so that the newest message arrives last."""


_NUMBER = attrgetter("number")


@dataclass(slots=True)
class _SetAside[Item: Queued]:
    """One topic's messages; the first is the suspect."""

    messages: list[Item]
    failed_at: float
    trying: Item | None = None
    """The one that is ready or in flight."""


class RetryQueue[Item: Queued]:
    """Each message that is taken must come back through `accepted`, `refused` or `put_back`."""

    def __init__(self, policy: RefusalPolicy) -> None:
        self._policy = policy
        self._ready: deque[Item] = deque()
        self._set_aside: dict[str, _SetAside[Item]] = {}
        """By topic, in the order of their last failures."""
        self._added = 0
        self._failed_at = -math.inf

    def __len__(self) -> int:
        """How many are ready, at most."""
        return len(self._ready)

    def add(self, item: Item) -> None:
        """Append a message."""
        self._added += 1
        item.number = self._added
        self._ready.append(item)

    def peek(self, now: float, *, is_idle: bool) -> Item | None:
        """The next message to try. A suspect's turn comes only while `is_idle`: nothing is in flight."""
        ready = self._ready
        if self._set_aside:
            self._skip_set_aside(now)
            may_interrupt = not ready or (
                now - self._failed_at > _YIELD_SECONDS and ready[0].topic not in self._set_aside
            )
            if may_interrupt and (waiting := self._next_suspect()) and self._due_at(waiting, now) <= now:
                if not is_idle:
                    return None
                self._try(waiting, waiting.messages[0])
        return ready[0] if ready else None

    def take(self, now: float) -> Item:
        """Remove what `peek` has returned, for an attempt."""
        item = self._ready.popleft()
        self._policy.attempts += 1
        item.attempt = self._policy.attempts
        item.sent_at = now
        return item

    def retry_at(self, now: float) -> float | None:
        """When to `peek` again, even if nothing is added."""
        waiting = self._next_suspect()
        return None if waiting is None else self._due_at(waiting, now)

    def accepted(self, item: Item, now: float) -> None:
        """The target has it."""
        waiting = self._set_aside.get(item.topic) if self._set_aside else None
        if waiting is None:
            self._policy.accepted(item.topic, item.attempt, now)
            item.done(None)
        elif item.number < waiting.messages[0].number:  # its answer was late
            item.done(None)
        elif self._return(waiting, item):
            self._policy.accepted(item.topic, item.attempt, now)
            self._resume(waiting, None)
        else:
            self._policy.successor_accepted(item.topic, item.attempt, now)
            item.is_accepted = True

    def refused(self, item: Item, refusal: Refusal, now: float) -> None:
        """The answer certainly was to this message."""
        if refusal.scope is Scope.TARGET:
            self.put_back([item], refusal, now)
            return
        waiting = self._set_aside.get(item.topic)
        if waiting is not None and not self._return(waiting, item):
            if not refusal.scope.blames_message:
                self._policy.successor_failed(item.topic)
            return
        if self._policy.diverts(item.topic, item.attempt, refusal, now):
            self._resume(waiting or _SetAside([item], now), refusal.text)
            return
        waiting = self._set_aside.pop(item.topic, _SetAside([item], now))
        self._set_aside[item.topic] = waiting
        waiting.failed_at = self._failed_at = now
        # Not after a slow failure, such as a timeout, during which the target may have recovered.
        if now - item.sent_at < _PROMPT_SECONDS:
            self._try_successor(waiting, now)

    def put_back(self, items: Reversible[Item], refusal: Refusal | None, now: float) -> None:
        """Nothing is known against any one of these messages. They are the next to be tried."""
        self._ready.extendleft(reversed(items))
        if refusal is not None:
            self._policy.failed(refusal, now)

    def _skip_set_aside(self, now: float) -> None:
        ready = self._ready
        while ready and (waiting := self._set_aside.get(ready[0].topic)):
            # A successor must follow a failure closely. If the target recovered in between, it would overtake.
            is_late = now - waiting.failed_at > _PROMPT_SECONDS
            if ready[0] is waiting.trying and (ready[0] is waiting.messages[0] or not is_late):
                return
            self._return(waiting, ready.popleft())

    def _next_suspect(self) -> _SetAside[Item] | None:
        return next((line for line in self._set_aside.values() if line.trying is None), None)

    def _due_at(self, waiting: _SetAside[Item], now: float) -> float:
        """Until the target works again, all suspects together make one attempt after each pause."""
        if waiting.failed_at < self._policy.recovered_at:
            return now
        failed_at = waiting.failed_at if self._policy.is_working else self._failed_at
        return failed_at + self._policy.pause(failed_at)

    def _try(self, waiting: _SetAside[Item], item: Item) -> None:
        waiting.trying = item
        self._ready.appendleft(item)

    def _return(self, waiting: _SetAside[Item], item: Item) -> bool:
        """Returns whether it is the suspect."""
        if waiting.trying is item:
            waiting.trying = None
        else:
            insort(waiting.messages, item, key=_NUMBER)
        return waiting.messages[0] is item

    def _try_successor(self, waiting: _SetAside[Item], now: float) -> None:
        self._skip_set_aside(now)
        suspect, *rest = waiting.messages
        successors = [successor for successor in rest if successor.qos and not successor.is_accepted]
        if successors and (index := self._policy.successor_to_try(suspect.topic, now)) is not None:
            self._try(waiting, successors[index % len(successors)])

    def _resume(self, waiting: _SetAside[Item], rejection: str | None) -> None:
        """Finish the suspect, and let its topic go on."""
        suspect, *rest = waiting.messages
        self._set_aside.pop(suspect.topic, None)
        finished = 0
        while rejection is not None and finished < len(rest) and rest[finished].is_accepted:
            finished += 1
        for successor in rest:
            successor.is_accepted = False
        self._ready.extendleft(reversed(rest[finished:]))
        suspect.done(rejection)
        for successor in rest[:finished]:
            successor.done(None)
