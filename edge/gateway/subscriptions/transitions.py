"""Records the changes that affect a persistent client's messages in transit, and finds where each ends (ADR 18)."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.history import Change, SubscriptionHistory
from edge.gateway.matching.local import Subscription
from edge.gateway.subscriptions.floors import SubscriptionFloors
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.writer import SubscriptionWriter
from sluicemq.contracts.session_event import StoredHistory
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.topics import overlaps, shape_of

_COMPARED = 20  # among more filters of one QoS, one is assumed to overlap, which only delays the answer

Done = Callable[[], None]
Versions = Mapping[str, Subscription | None]


class Transitions:
    """Most changes need no transition: they repeat a subscription, or overlap none that has another QoS."""

    def __init__(
        self,
        registry: Registry,
        writer: SubscriptionWriter,
        floors: SubscriptionFloors,
    ) -> None:
        self._registry = registry
        self._local = registry.local
        self._writer = writer
        self._floors = floors

    def begin(self, connection: Connection, before: Versions) -> Callable[[Done], None]:
        """Note that some filters have just changed.

        Returns:
            What to call once their records are durable. It calls back when the client may be answered.
        """
        if not connection.is_persistent:
            return _at_once
        current = partial(self._registry.get, connection)
        before = {
            name: subscription
            for name, subscription in before.items()
            if _is_change(name, subscription, current(name))
        }
        connection.forget_old_history()
        if not before:
            return _at_once
        finish: Callable[[Done], None] = _at_once
        if levels := set(self._affected_levels(connection, before)):
            if connection.history is None:
                connection.history = SubscriptionHistory(StoredHistory())
            history = connection.history
            change = history.begin(self._registry.offsets.arrived(), len(self._local.view(connection)))
            finish = partial(self._finish, connection, history, change, len(levels) > 1)
        if connection.history is not None:  # also without a transition, or it could not undo its own changes
            for filter, subscription in before.items():
                connection.history.add(filter, subscription, is_removed=current(filter) is None)
        if len(levels) > 1:
            self._writer.report_history(connection)
        return finish

    def resume(self, connection: Connection, done: Done) -> None:
        """Finish the transitions that the session's last connection left open."""
        history = connection.history
        if history is not None and history.changes[-1].end is None:
            self._finish(connection, history, history.changes[-1], True, done)
        else:
            done()

    def _finish(
        self,
        connection: Connection,
        history: SubscriptionHistory,
        change: Change,
        is_stored: bool,
        done: Done,
    ) -> None:
        version = tuple(self._writer.ends)

        def refreshed() -> None:
            history.end(change, self._registry.offsets.floors(), version)
            if is_stored:
                self._writer.report_history(connection, done)
            else:
                done()

        self._floors.ask(refreshed)

    def _affected_levels(self, connection: Connection, before: Versions) -> Iterator[int]:
        """Each QoS from or to which a message in transit may have changed."""
        unchanged: dict[int, list[str]] | None = None
        for filter, old in before.items():
            new = self._registry.get(connection, filter)
            levels = {subscription.qos for subscription in (old, new) if subscription is not None}
            if shape_of(filter) is None:
                matching = self._local.counting(connection, filter, filter)
                levels.update(
                    subscription.qos for name, subscription in matching.items() if name not in before
                )
            else:
                if unchanged is None:
                    unchanged = self._unchanged_by_qos(connection, before)
                for qos, others in unchanged.items():
                    if qos not in levels and (
                        len(others) > _COMPARED or any(overlaps(filter, other) for other in others)
                    ):
                        levels.add(qos)
            if old and not new and old.qos == 2 and _may_resend(connection):
                levels.add(0)  # so it is stored: after this node's loss, it shows that PUBRELs may be due
            # Without its subscription, a message in flight would be resent as it was published [MQTT-4.4.0-1].
            may_resend_qos_1 = old and not new and old.qos == 1 and _may_resend(connection)
            is_replaced = old and new
            if len(levels) > 1 or is_replaced or may_resend_qos_1:
                yield from levels
            elif new and not new.qos and connection.history is not None:
                yield 0  # as part of the previous change, it would seem to replace what that one removed

    def _unchanged_by_qos(self, connection: Connection, changed: Versions) -> dict[int, list[str]]:
        filters = defaultdict(list)
        for filter in self._local.view(connection):
            if filter not in changed:
                filters[self._local.holders(filter)[connection].qos].append(filter)
        return filters


def _may_resend(connection: Connection) -> bool:
    """Whether it has deliveries in flight, or has inherited some that it may not have sent again yet."""
    has_inherited = connection.handle is not None and connection.handle.sent is None
    return bool(connection.core.in_flight) or has_inherited


def _is_change(filter: str, old: Subscription | None, new: Subscription | None) -> bool:
    """A shared subscription overlaps nothing, so only its replacement counts."""
    return old != new and not (is_group(filter) and None in (old, new))


def _at_once(done: Done) -> None:
    done()
