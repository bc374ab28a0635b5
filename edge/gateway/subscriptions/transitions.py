"""Records the changes that affect a persistent client's messages in transit, and finds where each ends (ADR 18).

A session keeps a change until its client has finished all messages from that time, and at least for `PUBLISH_MS`. The
changes must fit into the session's record. A client that makes them faster than they go is slowed, and then refused.
"""

import asyncio
import logging
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.history import (
    COMPARED,
    PUBLISH_MS,
    Change,
    Done,
    SubscriptionHistory,
    stored_bytes,
)
from edge.gateway.matching.local import Subscription
from edge.gateway.subscriptions.floors import SubscriptionFloors
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.writer import SubscriptionWriter
from edge.mqtt.states import State
from sluicemq.contracts.session_event import StoredHistory
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.topics import overlaps, shape_of
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_MAX_BYTES = 384 << 10  # six times as many (JSON's longest escape) still fit into the session's record
_SLOWED_SHARE = 0.25  # of those; every change writes the whole history, so it should stay small
_LONGEST_DELAY = 5.0  # seconds for the answer to a change that fills the history
_PAUSE = 1.0  # seconds; it spaces the barriers, and lets the acknowledgements of finished messages be written
_LOG_SECONDS = 10.0

Versions = Mapping[str, Subscription | None]


class _Effect(NamedTuple):
    """What the change of one filter does to messages in transit."""

    filter: str
    before: Subscription | None
    after: Subscription | None
    is_stored: bool
    """Whether the change must be durable before its answer."""
    is_needed: bool
    """Whether a message could be lost, repeated or sent at a wrong QoS if the session did not keep it."""
    is_useful: bool
    """Whether the session keeps it while it has plenty of room."""


class Transitions:
    """Most changes need no transition: they repeat a subscription, or overlap none that has another QoS."""

    def __init__(
        self,
        registry: Registry,
        writer: SubscriptionWriter,
        floors: SubscriptionFloors,
        barrier: QueueBarrier,
        counters: Counters,
    ) -> None:
        self._registry = registry
        self._local = registry.local
        self._writer = writer
        self._floors = floors
        self._barrier = barrier
        self._counters = counters
        self._timers: dict[Connection, asyncio.TimerHandle] = {}
        self._refused: set[Connection] = set()
        """Those whose present packet has a refused filter."""
        self._log_throttle = LogThrottle(_LOG_SECONDS)

    def excess(self, connection: Connection, wanted: Versions) -> list[str]:
        """The filters that may not change to these versions now, because the session has no room for the change."""
        refused = self._without_room(connection, self._held(connection, wanted), wanted)
        if not refused:
            return []
        self._refused.add(connection)
        self._counters.subscriptions_over_quota += len(refused)
        if self._log_throttle.allows(time.monotonic()):
            log.warning(
                "Refused a change of client %r to its subscription %r: its queued messages may predate too many"
                " others. It can try again in two minutes, once it has acknowledged those messages",
                connection.client_id[:200],
                refused[0][:80],
                extra={"client": connection.client_id},
            )
        return refused

    def begin(self, connection: Connection, before: Versions, *, is_revoked: bool) -> Callable[[Done], None]:
        """Note that some filters have just changed.

        Args:
            connection: The client.
            before: What the filters had.
            is_revoked: Whether it has lost the right to them. That cannot be refused, but may drop their messages.

        Returns:
            What to call once their records are durable. It calls back when the client may be answered.
        """
        if not connection.is_persistent:
            return _at_once
        # A client may reconnect after each refusal. Its connections must last long enough to prune the history.
        answer = _after_longest_delay if connection in self._refused else _at_once
        self._refused.discard(connection)
        after = self._held(connection, before)
        if is_revoked:
            unrecorded = set(self._without_room(connection, before, after))
            before = {filter: version for filter, version in before.items() if filter not in unrecorded}
        effects = list(self._effects(connection, before, after))
        has_plenty_of_room = _size(connection) < _MAX_BYTES * _SLOWED_SHARE / 2
        kept = [effect for effect in effects if effect.is_needed or (effect.is_useful and has_plenty_of_room)]
        if kept and connection.history is None:
            connection.history = SubscriptionHistory(StoredHistory())
        if (history := connection.history) is None:
            return answer

        change = history.begin(self._registry.offsets.arrived()) if kept else None
        for effect in kept:
            history.add(effect.filter, effect.before)
        # Without a transition of their own, these join the latest one, which could not be undone without them.
        for effect in effects:
            if _is_undone_with(history, effect):
                history.add(effect.filter, effect.before, is_removed=effect.after is None)
        if change is None:
            return answer

        self._adopt(connection, history)
        is_stored = any(effect.is_stored for effect in kept)
        if is_stored:
            history.store()
        return partial(self._finish, history, change, is_stored)

    def resume(self, connection: Connection, done: Done) -> None:
        """Finish the transitions that the session's last connection left open."""
        if (history := connection.history) is not None:
            self._adopt(connection, history)
        if history is not None and history.changes[-1].end is None:
            self._finish(history, history.changes[-1], True, done)
        else:
            done()

    def leave(self, connection: Connection) -> None:
        """A connection has ended, and its last change has been applied."""
        self._refused.discard(connection)
        if (timer := self._timers.pop(connection, None)) is not None:
            timer.cancel()

    def _finish(self, history: SubscriptionHistory, change: Change, is_stored: bool, done: Done) -> None:
        version = tuple(self._writer.ends)
        answer = partial(_slowed, history, done)

        def refreshed() -> None:
            history.end(change, self._registry.offsets.floors(), version)
            if is_stored:
                history.store(answer)
            else:
                answer()

        self._floors.ask(refreshed)

    # pruning

    def _adopt(self, connection: Connection, history: SubscriptionHistory) -> None:
        if connection not in self._timers:
            history.write = partial(self._store, connection)
            self._prune_later(connection, history)

    def _store(self, connection: Connection, done: Done) -> None:
        def written() -> None:
            done()
            connection.changed()  # messages may be held for it

        self._writer.report_history(connection, written)

    def _prune_later(self, connection: Connection, history: SubscriptionHistory) -> None:
        due_in = (history.changes[0].at_ms + PUBLISH_MS - epoch_ms()) / 1_000
        self._call_later(connection, max(due_in, _PAUSE), partial(self._await_messages, connection, history))

    def _await_messages(self, connection: Connection, history: SubscriptionHistory) -> None:
        if connection.core.state is State.CLOSED:
            self.leave(connection)
        elif connection.feed is None:  # its session is still being resumed
            self._prune_later(connection, history)
        else:
            prune = partial(self._prune, connection, history, epoch_ms())
            self._barrier.when_finished(connection, partial(self._call_later, connection, _PAUSE, prune))

    def _prune(self, connection: Connection, history: SubscriptionHistory, finished_at_ms: int) -> None:
        history.prune(finished_at_ms)
        if history.changes:
            self._prune_later(connection, history)
        else:
            connection.history = None
            del self._timers[connection]

    def _call_later(self, connection: Connection, seconds: float, callback: Done) -> None:
        self._timers[connection] = asyncio.get_running_loop().call_later(seconds, callback)

    # what a change does

    def _held(self, connection: Connection, filters: Versions) -> Versions:
        return {filter: self._registry.get(connection, filter) for filter in filters}

    def _without_room(self, connection: Connection, before: Versions, after: Versions) -> list[str]:
        if not connection.is_persistent:
            return []
        room = _MAX_BYTES - _size(connection)
        if sum(stored_bytes(*version) for version in before.items()) <= room:
            return []
        history = connection.history
        refused = []
        for effect in self._effects(connection, before, after):
            if effect.is_needed or (history is not None and _is_undone_with(history, effect)):
                room -= stored_bytes(effect.filter, effect.before)
                if room < 0:
                    refused.append(effect.filter)
        return refused

    def _effects(self, connection: Connection, before: Versions, after: Versions) -> Iterator[_Effect]:
        """A shared subscription has none: it overlaps nothing, and its messages take one path."""
        changed = [filter for filter, old in before.items() if old != after[filter] and not is_group(filter)]
        requalified = {filter for filter in changed if _qos(before[filter]) != _qos(after[filter])}
        overlapping = _OverlappingLevels(self._registry, connection, requalified)
        history = connection.history
        for filter in changed:
            old = before[filter]
            new = after[filter]
            if old is not None and new is not None:
                changes_qos = old.qos != new.qos or old.no_local != new.no_local
                yield _Effect(filter, old, new, is_stored=changes_qos, is_needed=changes_qos, is_useful=True)
                continue
            changes_qos = overlapping.has_other(filter, max(_qos(old), _qos(new)))
            # Without its subscription, a message in flight would be resent as it was published [MQTT-4.4.0-1].
            keeps_qos_1 = _qos(old) == 1 and _may_resend_at_lower_qos(connection)
            # After this node's loss, it shows that PUBRELs may be due.
            shows_qos_2 = _qos(old) == 2 and (bool(connection.core.in_flight) or _may_inherit(connection))
            # As part of the latest change, it would seem to replace what that one removed.
            follows_removal = _qos(new) == 0 and history is not None and history.may_overlap(filter)
            yield _Effect(
                filter,
                old,
                new,
                is_stored=changes_qos or shows_qos_2,
                is_needed=changes_qos or keeps_qos_1,
                is_useful=shows_qos_2 or follows_removal,
            )


class _OverlappingLevels:
    """The QoS of a client's filters, apart from those whose QoS is changing."""

    def __init__(self, registry: Registry, connection: Connection, changing: set[str]) -> None:
        self._local = registry.local
        self._connection = connection
        self._changing = changing
        self._by_qos: dict[int, list[str]] | None = None

    def has_other(self, filter: str, qos: int) -> bool:
        """Whether one with another QoS may overlap this filter."""
        if shape_of(filter) is None:
            matching = self._local.counting(self._connection, filter, filter)
            return any(held.qos != qos for name, held in matching.items() if name not in self._changing)
        return any(
            len(others) > COMPARED or any(overlaps(filter, other) for other in others)
            for other_qos, others in self._filters_by_qos().items()
            if other_qos != qos
        )

    def _filters_by_qos(self) -> dict[int, list[str]]:
        if self._by_qos is None:
            self._by_qos = defaultdict(list)
            for filter in self._local.view(self._connection):
                if filter not in self._changing:
                    self._by_qos[self._local.holders(filter)[self._connection].qos].append(filter)
        return self._by_qos


def _is_undone_with(history: SubscriptionHistory, effect: _Effect) -> bool:
    is_replacement = effect.before is not None and effect.after is not None
    return not is_replacement and history.may_overlap(effect.filter)


def _slowed(history: SubscriptionHistory, done: Done) -> None:
    """The delay grows with the history, until its changes go as fast as they come."""
    excess = (history.size / _MAX_BYTES - _SLOWED_SHARE) / (1 - _SLOWED_SHARE)
    if excess > 0:
        asyncio.get_running_loop().call_later(_LONGEST_DELAY * min(excess, 1), done)
    else:
        done()


def _may_resend_at_lower_qos(connection: Connection) -> bool:
    return (connection.has_lowered_qos_2 and bool(connection.core.in_flight)) or _may_inherit(connection)


def _may_inherit(connection: Connection) -> bool:
    """Whether earlier connections have left deliveries open that this one may not have sent again yet."""
    if connection.handle is None or connection.handle.sent is not None:
        return False
    return connection.feed is None or not connection.feed.has_sent(0)


def _size(connection: Connection) -> int:
    return 0 if connection.history is None else connection.history.size


def _qos(subscription: Subscription | None) -> int:
    return -1 if subscription is None else subscription.qos


def _after_longest_delay(done: Done) -> None:
    asyncio.get_running_loop().call_later(_LONGEST_DELAY, done)


def _at_once(done: Done) -> None:
    done()
