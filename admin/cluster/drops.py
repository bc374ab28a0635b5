"""Every message that a component has dropped or rejected, by reason (I23); pure."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from admin.cluster.counter_labels import LABELS
from admin.cluster.states import StateView
from sluicemq.contracts.client_drops import MAX_LISTED, ClientDrops, shortened
from sluicemq.contracts.shared_record import is_group
from sluicemq.telemetry.counters import DROPPED

_LABELS = {
    "node": LABELS,
    "sink": {
        "queue_limit": "Queued messages dropped: queue full",
        "session_ended": "Queued messages dropped: session ended",
        "ttl": "Queued messages dropped: too old",
        "message_expiry": "Queued messages dropped: expired",
        "retention": "Records deleted by retention before a sink stored them",
    },
    "router": {
        "missing_topic": "Routed messages dropped: Kafka topic missing",
        "oversize": "Routed messages dropped: too large for Kafka",
        "hook_failure": "Routed messages dropped: hook failed",
        "retention": "Records deleted by retention before routing",
    },
    "integration": {"dropped": "Integration messages dropped"},
}
"""By kind of component and reason."""
_OF_OFFSETS = ("retention", "dropped_retention", "deleted_unread")


def amount(reason: str, count: int) -> str:
    """A count for display. What retention has deleted is known only by its offsets, which markers take too."""
    return f"up to {count:,}" if reason in _OF_OFFSETS else f"{count:,}"


@dataclass(frozen=True)
class Drops:
    """The messages that were dropped for one reason, since each component's start."""

    component: str
    """`node`, `router`, `sink` or `integration`."""
    reason: str
    """A node's counter, or the `reason` in the report of another component."""
    description: str
    count: int
    by_name: dict[str, int]
    """The count of each node, router, sink or integration."""


@dataclass(frozen=True)
class MostDropped:
    """The messages of one client or share group that were dropped for one reason."""

    kind: str
    """`client` or `group`."""
    name: str
    """A client id or `$share/<group>/<filter>`, cut to 128 characters."""
    reason: str
    description: str
    count: int
    """A lower bound, because each component reports only its highest."""
    last_at_ms: int


def most_dropped_of(
    view: StateView, is_wanted: Callable[[str], bool] = lambda _name: True
) -> list[MostDropped]:
    """The highest counts first, summed over the nodes that a client has used."""
    reported = [("node", node.most_dropped) for node, _ in view.gateways()]
    reported += [("sink", sink.most_dropped) for sink, _ in view.sinks()]
    parts: dict[tuple[str, str, str], list[ClientDrops]] = defaultdict(list)
    for component, entries in reported:
        for entry in entries[:MAX_LISTED]:  # an edge is not trusted to keep the bounds
            parts[component, shortened(entry.name), shortened(entry.reason)].append(entry)
    found = (
        MostDropped(
            "group" if is_group(name) else "client",
            name,
            reason,
            describe_drop(component, reason),
            sum(entry.count for entry in same),
            max(entry.last_at_ms for entry in same),
        )
        for (component, name, reason), same in parts.items()
        if is_wanted(name)
    )
    return sorted(found, key=lambda drops: (-drops.count, drops.name))[:MAX_LISTED]


def drops_of(view: StateView) -> list[Drops]:
    """The reasons with any drop, the most frequent first. A component that has stopped counts until it is forgotten."""
    counts: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    for component, name, reason, count in _reported(view):
        if count:
            counts[component, reason][name] += count
    found = [
        Drops(
            component, reason, describe_drop(component, reason), by_name.total(), dict(by_name.most_common())
        )
        for (component, reason), by_name in counts.items()
    ]
    return sorted(found, key=lambda drops: (-drops.count, drops.description))


def _reported(view: StateView) -> Iterator[tuple[str, str, str, int]]:
    for node, _ in view.gateways():
        yield from (("node", node.node, name, node.counters.get(name, 0)) for name in DROPPED)
    for router, _ in view.routers():
        yield from (
            ("router", router.router_id, *reason_and_count) for reason_and_count in router.dropped.items()
        )
    for sink, _ in view.sinks():
        yield from (("sink", sink.name, *reason_and_count) for reason_and_count in sink.dropped.items())
    for name, workers in view.integrations().items():
        yield from (("integration", name, "dropped", worker.dropped) for worker, _ in workers)


def describe_drop(component: str, reason: str) -> str:
    """An edge is not trusted to report only known reasons."""
    return _LABELS[component].get(reason, f"Dropped by the {component}: {reason}")
