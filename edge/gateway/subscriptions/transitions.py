"""Records the changes that affect a persistent client's messages in transit, and finds where each ends (ADR 18).

A session keeps a change until its client has finished all messages from that time, and at least for `PUBLISH_MS`.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.history import PUBLISH_MS, Change, Done, SubscriptionHistory
from edge.gateway.subscriptions import history_room
from edge.gateway.subscriptions.change_effects import Versions, effects_of, held_versions, is_undone_with
from edge.gateway.subscriptions.floors import SubscriptionFloors
from edge.gateway.subscriptions.queue_barrier import QueueBarrier
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.writer import SubscriptionWriter
from edge.mqtt.states import State
from sluicemq.contracts.session_event import StoredHistory
from sluicemq.contracts.wall_clock import epoch_ms

_PAUSE = 1.0  # seconds; it spaces the barriers, and lets the acknowledgements of finished messages be written


class Transitions:
    """Most changes need no transition: they repeat a subscription, or overlap none that has another QoS."""

    def __init__(
        self,
        registry: Registry,
        writer: SubscriptionWriter,
        floors: SubscriptionFloors,
        barrier: QueueBarrier,
        room: history_room.HistoryRoom,
    ) -> None:
        self._registry = registry
        self._writer = writer
        self._floors = floors
        self._barrier = barrier
        self._room = room
        self._timers: dict[Connection, asyncio.TimerHandle] = {}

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
        after = held_versions(self._registry, connection, before)
        if is_revoked:
            unrecorded = set(history_room.unfitting(self._registry, connection, before, after))
            before = {filter: version for filter, version in before.items() if filter not in unrecorded}
        effects = list(effects_of(self._registry, connection, before, after))
        has_plenty_of_room = history_room.has_plenty(connection)
        kept = [effect for effect in effects if effect.is_needed or (effect.is_useful and has_plenty_of_room)]
        if kept and connection.history is None:
            connection.history = SubscriptionHistory(StoredHistory())
        if (history := connection.history) is None:
            return _at_once

        change = history.begin(self._registry.offsets.arrived()) if kept else None
        for effect in kept:
            history.add(effect.filter, effect.before)
        # Without a transition of their own, these join the latest one, which could not be undone without them.
        for effect in effects:
            if is_undone_with(history, effect):
                history.add(effect.filter, effect.before, is_removed=effect.after is None)
        if change is None:
            return _at_once

        self._adopt(connection, history)
        is_stored = any(effect.is_stored for effect in kept)
        if is_stored:
            history.store()
        return partial(self._finish, connection, history, change, is_stored)

    def resume(self, connection: Connection, done: Done) -> None:
        """Finish the transitions that the session's last connection left open."""
        if (history := connection.history) is not None:
            self._adopt(connection, history)
        if history is not None and history.changes[-1].end is None:
            self._finish(connection, history, history.changes[-1], True, done)
        else:
            done()

    def leave(self, connection: Connection) -> None:
        """A connection has ended, and its last change has been applied."""
        if (timer := self._timers.pop(connection, None)) is not None:
            timer.cancel()

    def _finish(
        self,
        connection: Connection,
        history: SubscriptionHistory,
        change: Change,
        is_stored: bool,
        done: Done,
    ) -> None:
        version = tuple(self._writer.ends)
        answer = partial(self._room.slow, connection, history, done)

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


def _at_once(done: Done) -> None:
    done()
