"""Predicts a message's receivers from the current subscriptions; pure.

Mirrors the router, dispatchers and gateways, but ignores router hooks and publish authorization.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from admin.cluster.nodes import TablePartition
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, NODE, NODE0, SHARE, routes_of, takes
from sluicemq.contracts.subscription_record import SubscriptionRecord

MAX_RECEIVERS = 1_000
"""Longer lists are truncated; the total counts all receivers."""
_TARGETS = {
    NODE: "node",
    NODE0: "node",
    DEVICE: "persisted",
    APP: "application",
    SHARE: "shared",
    APPSHARE: "application_share",
}
"""The API's name for each route kind."""


@dataclass(frozen=True)
class Message:
    """The message to test."""

    topic: str
    qos: int = 1
    client_id: str | None = None
    """Its publisher."""


@dataclass(frozen=True)
class Receiver:
    """A client that would receive the message, or a candidate in a share group."""

    client_id: str
    filter: str
    """Including any share prefix."""
    share_group: str | None
    qos: int
    """The lower of the message's and the subscription's QoS."""
    no_local: bool
    retain_as_published: bool
    retain_handling: int
    subscription_id: int | None
    target: str
    """`node`: delivered while connected; `persisted`, `application`: queued while offline;
    `shared`, `application_share`: delivered to one member of the group.
    """
    kafka_topic: str
    """Where the router writes the message."""
    node: str
    """The client's current or last node."""
    is_connected: bool | None
    """Null if unknown."""
    is_in_table: bool | None
    """True if confirmed to be in the route table; null if it may still be a pending route."""


@dataclass(frozen=True)
class ShareGroup:
    """A share group, of which one member would receive the message."""

    group: str
    filter: str
    """Without `$share/<group>/`."""
    kafka_topic: str
    strategy: str
    """How the member is chosen."""
    members: list[Receiver]


@dataclass(frozen=True)
class LeftOut:
    """A client whose filter matches but that would not receive the message."""

    client_id: str
    filter: str
    why: str
    """`no_local`: it is the publisher; `offline`: the message is not queued; `not_served`: it has no route."""


@dataclass
class RouteTest:
    """The result of a route test."""

    topic: str
    qos: int
    total: int = 0
    """The number of receiving clients and groups."""
    total_groups: int = 0
    """How many of them are share groups."""
    is_cut: bool = False
    """Whether a list is truncated."""
    receivers: list[Receiver] = field(default_factory=list)
    groups: list[ShareGroup] = field(default_factory=list)
    left_out: list[LeftOut] = field(default_factory=list)
    table: list[TablePartition] = field(default_factory=list)
    """The route table's position in each partition of the subscription log."""


@dataclass(frozen=True)
class RoutingContext:
    """The cluster state that a route test needs."""

    names: KafkaTopics
    is_connected: Callable[[str], bool | None]
    """Takes a client id."""
    table: Sequence[TablePartition]
    """The route table's position in each partition of the subscription log; empty if unknown."""
    strategies: Mapping[str, str]
    """By share group; the empty name holds the default."""


def route_test(
    message: Message,
    matching: Iterable[SubscriptionRecord],
    around: RoutingContext,
    most: int = MAX_RECEIVERS,
) -> RouteTest:
    """Determine a message's receivers.

    Args:
        message: The message to test.
        matching: All subscriptions whose filter matches its topic.
        around: The cluster state.
        most: The maximum length of each list in the result.
    """
    found = RouteTest(message.topic, message.qos, table=list(around.table))
    groups: dict[tuple[str, str, str], list[Receiver]] = {}
    clients: set[str] = set()
    for record in matching:
        receiver, why = _receiver(message, record, around)
        if receiver is None:
            found.left_out.append(LeftOut(record.client_id, record.subscribed_filter, why))
        elif record.share_group is not None:
            groups.setdefault((record.share_group, record.filter, receiver.kafka_topic), []).append(receiver)
        else:
            clients.add(record.client_id)
            found.receivers.append(receiver)
    for (group, filter, kafka_topic), members in sorted(groups.items()):
        strategy = around.strategies.get(group, around.strategies.get("", "unknown"))
        found.groups.append(ShareGroup(group, filter, kafka_topic, strategy, members[:most]))
    # A client with several filters that match gets one message.
    found.total = len(clients) + len(groups)
    found.total_groups = len(groups)
    lengths = [len(found.receivers), len(found.groups), len(found.left_out), *map(len, groups.values())]
    found.is_cut = max(lengths) > most
    for listed in (found.receivers, found.groups, found.left_out):
        del listed[most:]
    return found


def _receiver(
    message: Message, record: SubscriptionRecord, around: RoutingContext
) -> tuple[Receiver | None, str]:
    """Return the receiver, or None and the reason for its exclusion."""
    routes = [(kind, target) for kind, target in routes_of(record) if takes(kind, message.qos)]
    if not routes:
        return None, "not_served"
    if record.no_local and record.client_id == message.client_id:
        return None, "no_local"
    kind, target = routes[0]
    # Dispatchers use a shared subscription's own online flag.
    is_connected = around.is_connected(record.client_id) if record.share_group is None else record.online
    # A node route reaches only connected clients.
    if kind in (NODE, NODE0) and is_connected is False:
        return None, "offline"
    return (
        Receiver(
            client_id=record.client_id,
            filter=record.subscribed_filter,
            share_group=record.share_group,
            qos=min(message.qos, record.qos),
            no_local=record.no_local,
            retain_as_published=record.retain_as_published,
            retain_handling=record.retain_handling,
            subscription_id=record.subscription_id,
            target=_TARGETS[kind],
            kafka_topic=_kafka_topic(around.names, kind, target),
            node=record.node,
            is_connected=is_connected,
            is_in_table=_is_in_table(record.filter, around),
        ),
        "",
    )


def _kafka_topic(names: KafkaTopics, kind: str, target: str) -> str:
    starts = {
        NODE: names.downlink_prefix,
        NODE0: names.downlink_prefix,
        APP: names.application_prefix,
        APPSHARE: names.application_share_prefix,
    }
    if kind in starts:
        return starts[kind] + target
    return names.persisted if kind == DEVICE else names.shares


def _is_in_table(filter: str, around: RoutingContext) -> bool | None:
    if not around.table:
        return None
    found = around.table[subscription_partition(filter, len(around.table))]
    return (
        True if found.version is not None and found.end is not None and found.version >= found.end else None
    )
