"""The nodes and the router as the API and `sluicemq status` show them; pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from admin.cluster.overview import UNKNOWN, router_state, summary
from admin.cluster.states import StateView
from sluicemq.contracts.state_record import (
    COMBINED,
    EDGE,
    AdmissionState,
    Authentication,
    FailingCheck,
    Rates,
    RouterSeen,
    SpoolState,
)
from sluicemq.telemetry.counters import Counters


@dataclass(frozen=True)
class Node:
    """A gateway, an edge or a coordinator."""

    node: str
    state: str
    """`living`, `silent` or `stopped`."""
    seen_ms_ago: int
    at_ms: int
    """When it reported, by its own clock."""
    started_at_ms: int
    version: str
    boot: str
    listeners: Mapping[str, str]
    connections: int
    subscriptions: int
    messages: Rates
    memory_bytes: int | None
    cpu_percent: float
    router: RouterSeen
    authentication: Authentication
    share_strategies: Mapping[str, str]
    counters: Mapping[str, int]
    failing: tuple[FailingCheck, ...] = ()
    role: str = COMBINED
    """`combined`, `edge` or `coordinator`. A coordinator has no listeners, and an edge does not probe the router."""
    coordinator: str | None = None
    """The node that serves this edge."""
    spool: SpoolState | None = None
    """As of its last report; an edge cannot report while its link is down."""
    kafka_round_trip_ms: float | None = None
    """How long Kafka takes to answer it; null if its release does not measure that."""
    drain_rate: float | None = None
    """Disconnects per second; 0 if it is not draining, null if it cannot."""
    admission: AdmissionState | None = None
    """Its connects; null from a coordinator."""


@dataclass(frozen=True)
class TablePartition:
    """How much of a partition of the subscription log is in the router's table."""

    partition: int
    version: int | None
    """All records before this offset are confirmed to be in the table; null if unknown."""
    end: int | None = None
    """The log's end offset, if known. Newer subscriptions travel with messages as pending routes."""


@dataclass(frozen=True)
class RouterDetails:
    """The active router; if there is none, the last that reported."""

    state: str
    """As in `tbmq.sys.state`; `silent` if unresponsive, `unknown` if no router has reported."""
    seen_ms_ago: int | None
    at_ms: int | None
    started_at_ms: int | None
    version: str | None
    trigger: str | None
    rollover_seconds: float | None
    generation: int | None
    generation_started_at_ms: int | None
    rollovers: int
    postponed_rollovers: int
    last_rollover_ms: int | None
    restarts: int
    last_failure: str | None
    quarantine: list[str]
    missing: list[str]
    shapes: int | None
    latency_p50_ms: float | None
    latency_p99_ms: float | None
    backlog: int | None
    table: list[TablePartition]
    failing: tuple[FailingCheck, ...] = ()
    router_id: str | None = None


def nodes_of(view: StateView) -> list[Node]:
    """All nodes, by node id."""
    zeros = Counters().as_dict()  # which an edge omits
    return [
        Node(
            node=state.node,
            state=seen.liveness,
            seen_ms_ago=round(1000 * seen.seconds_ago),
            at_ms=state.at_ms,
            started_at_ms=state.started_at_ms,
            version=state.version,
            boot=state.boot,
            listeners=state.listeners,
            connections=state.connections,
            subscriptions=state.subscriptions,
            messages=state.messages,
            memory_bytes=state.memory_bytes,
            cpu_percent=state.cpu_percent,
            router=state.router,
            authentication=state.authentication,
            share_strategies=state.share_strategies,
            counters={**zeros, **state.counters} if state.role == EDGE else state.counters,
            failing=state.failing,
            role=state.role,
            drain_rate=state.drain_rate,
            coordinator=state.coordinator,
            spool=state.spool,
            admission=state.admission,
            kafka_round_trip_ms=state.kafka_round_trip_ms,
        )
        for state, seen in view.gateways()
    ]


def router_of(view: StateView) -> RouterDetails:
    """The router's details, without the subscription log's end offsets."""
    found = view.router()
    short = summary(view)
    state = found[0] if found else None
    return RouterDetails(
        state=router_state(*found) if found else UNKNOWN,
        seen_ms_ago=round(1000 * found[1].seconds_ago) if found else None,
        at_ms=state.at_ms if state else None,
        started_at_ms=state.started_at_ms if state else None,
        version=state.version if state else None,
        trigger=state.trigger if state else None,
        rollover_seconds=state.rollover_seconds if state else None,
        generation=short.generation,
        generation_started_at_ms=state.generation_started_at_ms if state else None,
        rollovers=state.rollovers if state else 0,
        postponed_rollovers=state.postponed_rollovers if state else 0,
        last_rollover_ms=state.last_rollover_ms if state else None,
        restarts=state.restarts if state else 0,
        last_failure=state.last_failure if state else None,
        quarantine=list(state.quarantine) if state else [],
        missing=list(state.missing) if state else [],
        shapes=state.shapes if state else None,
        latency_p50_ms=short.latency_p50_ms,
        latency_p99_ms=short.latency_p99_ms,
        backlog=short.backlog,
        table=[TablePartition(number, version) for number, version in enumerate(table_version(view))],
        failing=state.failing if state else (),
        router_id=state.router_id if state else None,
    )


def table_version(view: StateView) -> list[int | None]:
    """The table version confirmed by all running gateways, per partition of the subscription log."""
    seen = [state.router.table_version for state in view.running_nodes()]
    known = [versions for versions in seen if versions]
    partitions = max(map(len, known), default=0)
    return [
        min((versions[p] for versions in known if p < len(versions)), default=None) for p in range(partitions)
    ]
