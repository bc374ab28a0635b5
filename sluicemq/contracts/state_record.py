"""Records of `tbmq.sys.state` (compacted): the status that each component reports every few seconds.

Key = `gateway/<node>` (for every role), `router/<id>`, `sink/<name>` or `integration/<name>/<worker>`, value = JSON. A
component that misses a few intervals is unresponsive; one that shuts down cleanly reports that. A tombstone removes a
component from the list. Readers skip keys and fields that they do not know.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from math import ceil

from sluicemq.contracts import typed_json
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.contracts.kafka_topics import validate_node
from sluicemq.contracts.quotas import QuotaUsage
from sluicemq.formats import headers as h
from sluicemq.formats.errors import ContractError, RecordError

SESSION_SINK = "sluicemq-sink"
"""The name of the sink of persistent sessions; the other sinks are optional."""
ARCHIVE_SINK, MESSAGE_SINK, STATISTICS_SINK = "sluicemq-archive", "sluicemq-messages", "sluicemq-statistics"
COMBINED, EDGE, COORDINATOR = "combined", "edge", "coordinator"
"""The roles of a node."""
POSITION_CHECK = "position"
"""The check that names the offsets at which a router or a sink keeps failing."""
TRANSACTION_CHECK = "transactions"
"""The router's check that names a transaction which stays open in its input."""
HOOKS_CHECK = "hooks"
"""The router's check that names a rejected edit of its hooks, or a file without any."""
INBOX_TRANSACTION_CHECK = "inbox_transactions"
"""The same for the inbox, where it does not hold the router up."""
_GATEWAY = "gateway/"
_ROUTER = "router/"
_SINK = "sink/"
_INTEGRATION = "integration/"
_INTERVALS = 3
"""A component that misses this many records is unresponsive."""
_GRACE_SECONDS = 3.0
"""Added for delays in Kafka and the reader."""
_ROUND_TRIPS = 12
"""Kafka requests in series that a record may wait for; an edge's passes through a coordinator's transaction."""


@dataclass(frozen=True, slots=True)
class FailingCheck:
    """A health check that fails."""

    name: str
    """As in `/health/ready`."""
    reason: str
    """One line for operators, without secrets."""
    since_ms: int
    """When it began to fail, by the component's clock."""


def failing_checks(failing: Iterable[tuple[str, str, int]]) -> tuple[FailingCheck, ...]:
    """Convert the result of `sluicemq.telemetry.health.Health.failing` for a state record."""
    return tuple(FailingCheck(*check) for check in failing)


@dataclass(frozen=True, slots=True)
class Rates:
    """Messages per second over the last interval."""

    in_per_s: float = 0.0
    """Publishes received from clients."""
    out_per_s: float = 0.0
    """Messages sent, or queued, to clients."""
    dropped_per_s: float = 0.0
    """Dropped or rejected, in either direction."""


@dataclass(frozen=True, slots=True)
class Latency:
    """Milliseconds from sending a probe to the router's last answer."""

    last: float
    p50: float
    p99: float
    probes: int
    """The number of recent probes in the sample."""


@dataclass(frozen=True, slots=True)
class RouterSeen:
    """The router's state as a coordinator's probes report it."""

    generation: int | None = None
    """The newest that has answered."""
    table_version: tuple[int, ...] = ()
    """For each partition of `tbmq.client.subscriptions`, the offset up to which the router's table is complete."""
    latency_ms: Latency | None = None
    outstanding_probes: int = 0
    """Unanswered probes. The number grows while the router is down."""
    backlog: int | None = None
    """Records of `tbmq.msg.all` before the newest probe that are not confirmed as routed."""
    routed: tuple[int, ...] = ()
    """For each partition of `tbmq.msg.all`, the offset before which routing is confirmed."""


@dataclass(frozen=True, slots=True)
class Authentication:
    """A gateway's active authentication providers."""

    providers: tuple[str, ...] = ()
    source: str = "none"
    """Where their order comes from: `environment`, `database`, or `none` (all clients are accepted)."""
    error: str | None = None
    """Why the configuration in the database could not be applied."""


@dataclass(frozen=True, slots=True)
class SpoolState:
    """The messages in an edge's spool that have not been forwarded."""

    records: int
    size_bytes: int
    limit_bytes: int
    oldest_age_s: float


BUSY_WAIT_SECONDS = 2.0
"""From this wait for a turn to connect on, operators are told."""


@dataclass(frozen=True, slots=True)
class AdmissionState:
    """A node's connects."""

    waiting: int = 0
    """Clients that wait for their turn, including some that have left."""
    longest_wait_s: float = 0.0
    in_progress: int = 0
    limit: int = 0
    """How many may be in progress at the moment."""


@dataclass(frozen=True, slots=True)
class GatewayState:
    """A node of any role. A coordinator has no listeners; an edge has no `router` and `share_strategies`."""

    node: str
    at_ms: int
    """Its clock, ms since 1970."""
    interval_s: float
    """Seconds until its next record."""
    boot: str
    """The incarnation."""
    started_at_ms: int
    version: str = ""
    is_stopped: bool = False
    """Whether it has shut down cleanly."""
    listeners: Mapping[str, str] = field(default_factory=dict)
    """`tcp`, `tls`, `ws`, `wss`: host and port where clients are accepted."""
    connections: int = 0
    subscriptions: int = 0
    messages: Rates = Rates()
    memory_bytes: int | None = None
    """Resident; null outside Linux."""
    cpu_percent: float = 0.0
    """The share of one processor, over the last interval."""
    router: RouterSeen = RouterSeen()
    authentication: Authentication = Authentication()
    share_strategies: Mapping[str, str] = field(default_factory=dict)
    """By group; the default has the empty name."""
    counters: Mapping[str, int] = field(default_factory=dict)
    """As in `tbmq.sys.historical.data`. An edge omits those at zero."""
    failing: tuple[FailingCheck, ...] = ()
    unauthenticated_listeners: tuple[str, ...] = ()
    """HOST:PORT of the listeners beyond loopback that accept any client."""
    role: str = COMBINED
    """`COMBINED`, `EDGE` or `COORDINATOR`."""
    coordinator: str | None = None
    """The node that serves this edge, once it is known."""
    peak_connections: int = 0
    spool: SpoolState | None = None
    kafka_round_trip_ms: float = 0.0
    """How long Kafka takes to answer this node; 0 before the first answer."""
    settings: Mapping[str, str] | None = None
    """Those that concern the whole cluster and are not at their defaults, by variable; null from a refused edge."""
    store_id: str | None = None
    """The id of its session store at startup; empty if it has no store, null if unknown or on an edge."""
    sessions: int | None = None
    """Those in the partitions that it owns; null from an edge."""
    drain_rate: float | None = None
    """Disconnects per second; 0 if it is not draining, null from a coordinator or a refused edge."""
    quotas: tuple[QuotaUsage, ...] = ()
    """Those that are nearly full."""
    admission: AdmissionState | None = None
    """Null from a coordinator."""
    most_dropped: tuple[ClientDrops, ...] = ()


@dataclass(frozen=True, slots=True)
class DiskState:
    """The log directory of Kafka that will be full first, or else the one with the least space."""

    broker: int
    used_bytes: int
    """By this cluster's topics."""
    free_bytes: int | None = None
    total_bytes: int | None = None
    """Both are null if Kafka does not report them."""
    written_per_s: float = 0.0
    """Bytes by which the topics of messages grow, before retention deletes any."""
    full_in_s: float | None = None
    """Null if retention keeps up with that rate."""
    observed_s: float = 0.0
    """For how long the rate has been measured."""
    largest: Mapping[str, int] = field(default_factory=dict)
    """The bytes of the largest topics, in descending order."""


@dataclass(frozen=True, slots=True)
class HookState:
    """A transformation or a rule that is in effect. Its failures are counted since the router's start."""

    name: str
    """`transformations[<index>]`, or `rule <name>`."""
    definition: str
    """Its SQL, cut if it is long, or the name of its function."""
    drops_on_error: bool = False
    kafka_topic: str | None = None
    """Where a rule writes instead of to subscribers."""
    failures: int = 0
    last_error: str | None = None
    last_error_topic: str | None = None


@dataclass(frozen=True, slots=True)
class RouterState:
    """One router."""

    at_ms: int
    interval_s: float
    boot: str
    started_at_ms: int
    state: str
    """`starting`, `standby`, `running`, `rolling_over`, `waiting_for_kafka`, `restarting`, `failed` or `stopped`."""
    version: str = ""
    trigger: str = ""
    """`realtime`, `microbatch` or `available-now`."""
    rollover_seconds: float | None = None
    """The interval between rollovers while routes change; null disables them."""
    generation: int = 1
    generation_started_at_ms: int = 0
    rollovers: int = 0
    """Since it started."""
    postponed_rollovers: int = 0
    """Postponed because the generation was behind, or no gateway was running."""
    last_rollover_ms: int | None = None
    """How long the last one took."""
    restarts: int = 0
    """Restarts of its query or its process since the last clean stop, excluding rollovers."""
    last_failure: str | None = None
    quarantine: tuple[str, ...] = ()
    """Kafka topics that are skipped because they are missing."""
    missing: tuple[str, ...] = ()
    """The quarantined topics, plus the other missing targets that the router polls for."""
    shapes: int = 0
    """Distinct shapes of filters in the plan."""
    routed: tuple[int, ...] = ()
    """For each partition of `tbmq.msg.all`, a lower bound of the routed offset. Coordinators report a newer one."""
    failing: tuple[FailingCheck, ...] = ()
    router_id: str = "router"
    has_stable_id: bool = False
    """Whether the id was configured. Otherwise it can change with each start."""
    is_active: bool = True
    """Whether it has the active role, or had it when it stopped."""
    takeovers: int = 0
    paused_downlinks: tuple[str, ...] = ()
    """The downlinks and shared-subscription topics that are unavailable or about to be removed."""
    dropped: Mapping[str, int] = field(default_factory=dict)
    """Messages that it has dropped since it started, by the `reason` of its metric."""
    dropped_per_s: float = 0.0
    failures_in_a_row: int = 0
    """Failures of its query or its process, since a marker last came through."""
    disk: DiskState | None = None
    """Null if Kafka does not describe its log directories."""
    hooks: tuple[HookState, ...] | None = None
    """In the order in which they apply; null without a hooks file."""


@dataclass(frozen=True, slots=True)
class SinkState:
    """A sink. Sinks that share a process report separately."""

    name: str
    at_ms: int
    interval_s: float
    started_at_ms: int
    state: str
    """`starting`, `running`, `failed` or `stopped`."""
    version: str = ""
    restarts: int = 0
    """Restarts of its query or its process, since the last clean stop."""
    failing: tuple[FailingCheck, ...] = ()
    store_id: str | None = None
    """The id of the session sink's store, once it is known."""
    dropped: Mapping[str, int] = field(default_factory=dict)
    """Queued messages that the session sink has dropped since it started, by reason."""
    dropped_per_s: float = 0.0
    last_failure: str | None = None
    failures_in_a_row: int = 0
    """Failures of its query or its process, since it last completed a batch."""
    most_dropped: tuple[ClientDrops, ...] = ()
    queue_limit: int | None = None
    """The messages that the session sink keeps for each DEVICE."""


@dataclass(frozen=True, slots=True)
class IntegrationState:
    """One integration, as one of its workers sees it. Counts begin at the worker's start."""

    name: str
    worker: str
    kind: str
    """Its table in the integrations file: `bridge`, `webhook`, `to_kafka` or `from_kafka`."""
    at_ms: int
    interval_s: float
    started_at_ms: int
    state: str
    """`starting`, `standby`, `running`, `retrying` or `stopped`."""
    version: str = ""
    target: str = ""
    """The other system, without a login, path or query."""
    backlog: int | None = None
    """An upper bound of the messages that wait; null if unknown, as on a standby."""
    forwarded: int = 0
    dead_letters: int = 0
    dropped: int = 0
    """QoS 0 messages without room, expired messages, and those of filters that were removed."""
    last_error: str | None = None
    last_error_at_ms: int | None = None
    failing: tuple[FailingCheck, ...] = ()
    refused: tuple[FailingCheck, ...] = ()
    """The latest topics and filters that a broker or endpoint refuses, named `topic 'a/b'` or `filter 'a/#'`."""


ComponentState = GatewayState | RouterState | SinkState | IntegrationState


def gateway_key(node: str) -> bytes:
    """The key of a gateway's record."""
    return f"{_GATEWAY}{node}".encode()


def router_key(router_id: str) -> bytes:
    """The key of a router's record."""
    return f"{_ROUTER}{router_id}".encode()


def sink_key(name: str) -> bytes:
    """The key of a sink's record."""
    return f"{_SINK}{name}".encode()


def integration_key(name: str, worker: str) -> bytes:
    """The key of one worker's record of an integration."""
    return f"{_INTEGRATION}{name}/{worker}".encode()


def encode(state: ComponentState) -> tuple[bytes, bytes]:
    """Key and value."""
    match state:
        case GatewayState():
            key = gateway_key(state.node)
        case SinkState():
            key = sink_key(state.name)
        case IntegrationState():
            key = integration_key(state.name, state.worker)
        case RouterState():
            key = router_key(state.router_id)
    return key, typed_json.dump(state)


def node_of(key: bytes | None) -> str | None:
    """The node whose record a key names; None for a router's.

    Raises:
        RecordError: It names neither.
    """
    name = h.text("key", key)
    if name.startswith(_ROUTER):
        return None
    node = name.removeprefix(_GATEWAY)
    try:
        if node == name:
            raise RecordError(f"{name[:100]!r} is not a valid state record key")
        validate_node(node)
    except ContractError as error:
        raise RecordError(str(error)) from None
    return node


def decode(key: bytes | None, value: bytes | None) -> ComponentState:
    """Read a record that is not a tombstone.

    Raises:
        RecordError: It is malformed.
    """
    if key is not None and key.startswith(_SINK.encode()):
        sink = typed_json.load(SinkState, value, "a sink's state")
        if h.text("key", key) != _SINK + sink.name:
            raise RecordError("a sink's state does not match its key")
        return sink
    if key is not None and key.startswith(_INTEGRATION.encode()):
        integration = typed_json.load(IntegrationState, value, "an integration's state")
        if key != integration_key(integration.name, integration.worker):
            raise RecordError("an integration's state does not match its key")
        return integration
    node = node_of(key)
    if node is None:
        router = typed_json.load(RouterState, value, "a router's state")
        if key != router_key(router.router_id):
            raise RecordError("a router's state does not match its key")
        return router
    state = typed_json.load(GatewayState, value, f"the state of {node}")
    if state.node != node:
        raise RecordError(f"the state of {node} does not match its key")
    return state


def validate_edge_state(node: str, key: bytes | None, value: bytes | None) -> None:
    """Raise `RecordError` unless a remote edge's record describes only that edge.

    Starting coordinators trust the offsets in `router`, so an edge must not report any.
    """
    state = decode(key, value)
    if not isinstance(state, GatewayState) or (state.node, state.role) != (node, EDGE):
        raise RecordError(f"edge {node} reported the state of another component")
    if state.router != RouterSeen() or state.sessions is not None or state.share_strategies:
        raise RecordError(f"edge {node} reported fields that belong to a coordinator")


def unresponsive_after(state: ComponentState) -> float:
    """Seconds without another record after which the component is unresponsive."""
    round_trip_ms = state.kafka_round_trip_ms if isinstance(state, GatewayState) else 0.0
    return state.interval_s * _INTERVALS + _GRACE_SECONDS + _ROUND_TRIPS * round_trip_ms / 1_000


def percentile(ascending: tuple[float, ...], part: float) -> float:
    """The nearest-rank percentile of sorted values; `part` is a fraction from 0 to 1."""
    return ascending[max(0, ceil(part * len(ascending)) - 1)]
