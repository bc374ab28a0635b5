"""What a persistent client's subscription changes do to its messages in transit (ADR 18). No I/O."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.history import COMPARED, SubscriptionHistory
from edge.gateway.matching.local import Subscription
from edge.gateway.subscriptions.registry import Registry
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.topics import overlaps, shape_of

_SEARCHED_LEVELS = 16  # each costs two searches, and a filter can have thousands

Versions = Mapping[str, Subscription | None]


class Effect(NamedTuple):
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


def held_versions(registry: Registry, connection: Connection, filters: Iterable[str]) -> Versions:
    """What a client has for these filters now."""
    return {filter: registry.get(connection, filter) for filter in filters}


def effects_of(
    registry: Registry, connection: Connection, before: Versions, after: Versions
) -> Iterator[Effect]:
    """A shared subscription has none: it overlaps nothing, and its messages take one path."""
    changed = [filter for filter, old in before.items() if old != after[filter] and not is_group(filter)]
    requalified = {filter for filter in changed if _qos(before[filter]) != _qos(after[filter])}
    overlapping = _OverlappingLevels(registry, connection, requalified)
    history = connection.history
    for filter in changed:
        old = before[filter]
        new = after[filter]
        if old is not None and new is not None:
            changes_qos = old.qos != new.qos or old.no_local != new.no_local
            yield Effect(filter, old, new, is_stored=changes_qos, is_needed=changes_qos, is_useful=True)
            continue
        changes_qos = overlapping.has_other(filter, max(_qos(old), _qos(new)))
        # Without its subscription, a message in flight would be resent as it was published [MQTT-4.4.0-1].
        keeps_qos_1 = _qos(old) == 1 and _may_resend_at_lower_qos(connection)
        # After this node's loss, it shows that PUBRELs may be due.
        shows_qos_2 = _qos(old) == 2 and (bool(connection.core.in_flight) or _may_inherit(connection))
        # As part of the latest change, it would seem to replace what that one removed.
        follows_removal = _qos(new) == 0 and history is not None and history.may_overlap(filter)
        yield Effect(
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
            number == COMPARED or overlaps(filter, other)
            for other_qos, others in self._filters_by_qos().items()
            if other_qos != qos
            for number, other in enumerate(_with_same_beginning(filter, others))
        )

    def _filters_by_qos(self) -> dict[int, list[str]]:
        if self._by_qos is None:
            self._by_qos = defaultdict(list)
            for filter in sorted(self._local.view(self._connection)):
                if filter not in self._changing:
                    self._by_qos[self._local.holders(filter)[self._connection].qos].append(filter)
        return self._by_qos


def _with_same_beginning(filter: str, others: list[str]) -> Iterator[str]:
    """Those of some sorted filters that the levels before this filter's first wildcard do not rule out."""
    beginnings = []
    prefix = ""
    for level in takewhile(lambda level: level not in ("+", "#"), filter.split("/")[:_SEARCHED_LEVELS]):
        beginnings += [f"{prefix}+", f"{prefix}#"]
        prefix += f"{level}/"
    parent = prefix.removesuffix("/")  # `a/#` matches `a`
    if bisect_left(others, parent) < bisect_right(others, parent):
        yield parent
    for beginning in (*beginnings, prefix):
        index = bisect_left(others, beginning)
        while index < len(others) and others[index].startswith(beginning):
            yield others[index]
            index += 1


def is_undone_with(history: SubscriptionHistory, effect: Effect) -> bool:
    """Whether the history has a change that could not be undone without this one."""
    is_replacement = effect.before is not None and effect.after is not None
    return not is_replacement and history.may_overlap(effect.filter)


def _may_resend_at_lower_qos(connection: Connection) -> bool:
    return (connection.has_lowered_qos_2 and bool(connection.core.in_flight)) or _may_inherit(connection)


def _may_inherit(connection: Connection) -> bool:
    """Whether earlier connections have left deliveries open that this one may not have sent again yet."""
    if connection.handle is None or connection.handle.sent is not None:
        return False
    return connection.feed is None or not connection.feed.has_sent(0)


def _qos(subscription: Subscription | None) -> int:
    return -1 if subscription is None else subscription.qos
