"""A cluster's key figures and warnings; pure."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from statistics import median

from admin.cluster.drops import Drops, MostDropped, drops_of, most_dropped_of
from admin.cluster.integrations import IntegrationSummary, integrations_of
from admin.cluster.notices import notices
from admin.cluster.problems import Cause, Problem, problems, security_problems
from admin.cluster.routers import RouterInstance, routers_of
from admin.cluster.states import ALIVE, STOPPED, UNRESPONSIVE, Seen, StateView
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.state_record import DiskState, FailingCheck, Rates, RouterState, SinkState

UNKNOWN = "unknown"
"""The router's state before any has reported."""
FAILING = "failing"
"""A sink's state while it runs and a check fails."""


@dataclass(frozen=True)
class Sessions:
    """Session counts."""

    connected: int
    total: int | None
    """Connected or not; null while Kafka is unavailable."""
    applications: int | None
    """The persistent APPLICATION sessions among them."""


@dataclass(frozen=True)
class Nodes:
    """The nodes of all roles, by state."""

    living: int
    silent: list[str]
    stopped: list[str]
    roles: dict[str, int] = field(default_factory=dict)
    """The number of running nodes per role."""


@dataclass(frozen=True)
class RouterSummary:
    """The active router, from its reports and the coordinators' probes."""

    state: str
    """As in `tbmq.sys.state`; `silent` if unresponsive, `unknown` if no router has reported."""
    generation: int | None
    latency_p50_ms: float | None
    """The median of the gateways' medians."""
    latency_p99_ms: float | None
    """The highest p99 of any gateway."""
    backlog: int | None
    """Records of `tbmq.msg.all` not yet confirmed as routed; null if unknown."""
    failing: tuple[FailingCheck, ...] = ()


@dataclass(frozen=True)
class SinkSummary:
    """A sink."""

    name: str
    state: str
    """`starting`, `running`, `failing`, `failed`, `stopped` or `silent`."""
    seen_ms_ago: int
    restarts: int
    failing: tuple[FailingCheck, ...]
    last_failure: str | None = None


@dataclass(frozen=True)
class WarningGroup:
    """Warnings that have one cause."""

    cause: str
    warnings: list[str]


@dataclass(frozen=True)
class Overview:
    """A cluster's key figures and warnings."""

    at_ms: int
    messages: Rates
    sessions: Sessions
    subscriptions: int
    nodes: Nodes
    router: RouterSummary
    warnings: list[str]
    """Human-readable, worst first; empty if the cluster is healthy."""
    sinks: list[SinkSummary] = field(default_factory=list)
    security_warnings: list[str] = field(default_factory=list)
    """Insecure settings, which do not affect health."""
    routers: list[RouterInstance] = field(default_factory=list)
    integrations: list[IntegrationSummary] = field(default_factory=list)
    drops: list[Drops] = field(default_factory=list)
    most_dropped: list[MostDropped] = field(default_factory=list)
    warning_groups: list[WarningGroup] = field(default_factory=list)
    """`warnings` and then `security_warnings`, grouped by cause."""
    disk: DiskState | None = None
    """Kafka's, as a router last saw it."""
    notices: list[str] = field(default_factory=list)
    """Features that are off, which do not affect health."""


def overview(view: StateView, census: Census | None, trouble: str | None = None) -> Overview:
    """Build the overview.

    Args:
        view: The components' state records.
        census: The session count; None while Kafka is unavailable.
        trouble: Why Kafka cannot be read.
    """
    gateways = view.gateways()
    living = [state for state, seen in gateways if seen.liveness == ALIVE]
    named = {
        liveness: [state.node for state, seen in gateways if seen.liveness == liveness]
        for liveness in (UNRESPONSIVE, STOPPED)
    }
    router = summary(view)
    connected = sum(state.connections for state in living)
    jobs: list[tuple[RouterState | SinkState, Seen]] = [*view.routers(), *view.sinks()]
    of_jobs = [Rates(dropped_per_s=state.dropped_per_s) for state, seen in jobs if seen.liveness == ALIVE]
    found = problems(view)
    if trouble:
        found.insert(0, Problem("Kafka", "unavailable", f"{trouble[0].upper()}{trouble[1:]}.", Cause.KAFKA))
    insecure = security_problems(view)
    return Overview(
        at_ms=round(1000 * view.wall_clock()),
        messages=total([*(state.messages for state in living), *of_jobs]),
        sessions=Sessions(
            connected,
            # The two counts are sampled at different times, but every connected client has a session.
            None if census is None else max(census.sessions, connected),
            None if census is None else census.applications,
        ),
        subscriptions=sum(state.subscriptions for state in living),
        nodes=Nodes(
            len(living), named[UNRESPONSIVE], named[STOPPED], dict(Counter(state.role for state in living))
        ),
        router=router,
        warnings=[problem.text for problem in found],
        disk=reporting[0].disk if (reporting := view.router()) else None,
        routers=routers_of(view),
        sinks=sinks_of(view),
        integrations=integrations_of(view),
        drops=drops_of(view),
        most_dropped=most_dropped_of(view),
        security_warnings=[problem.text for problem in insecure],
        notices=list(notices(view)),
        warning_groups=[
            WarningGroup(cause.value, [problem.text for problem in group])
            for cause, group in groupby(found + insecure, attrgetter("cause"))
        ],
    )


def total(rates: Sequence[Rates]) -> Rates:
    """The sum of rates."""
    return Rates(
        round(sum(node_rates.in_per_s for node_rates in rates), 1),
        round(sum(node_rates.out_per_s for node_rates in rates), 1),
        round(sum(node_rates.dropped_per_s for node_rates in rates), 1),
    )


def summary(view: StateView) -> RouterSummary:
    """Summarize the router's state."""
    seen = [state.router for state in view.running_nodes()]
    latencies = [report.latency_ms for report in seen if report.latency_ms is not None]
    backlogs = [report.backlog for report in seen if report.backlog is not None]
    router = view.router()
    generations = [report.generation for report in seen if report.generation is not None]
    return RouterSummary(
        state=UNKNOWN if router is None else router_state(*router),
        generation=router[0].generation if router else max(generations, default=None),
        latency_p50_ms=round(median(latency.p50 for latency in latencies), 2) if latencies else None,
        latency_p99_ms=max((latency.p99 for latency in latencies), default=None),
        backlog=max(backlogs, default=None),
        failing=router[0].failing if router else (),
    )


def router_state(state: RouterState, seen: Seen) -> str:
    """The router's reported state, or `UNRESPONSIVE` if it has stopped reporting."""
    return UNRESPONSIVE if seen.liveness == UNRESPONSIVE else state.state


def sinks_of(view: StateView) -> list[SinkSummary]:
    """All sinks that have reported, by name."""
    found = []
    for sink, seen in view.sinks():
        state = (
            UNRESPONSIVE
            if seen.liveness == UNRESPONSIVE
            else FAILING
            if seen.liveness == ALIVE and sink.failing
            else sink.state
        )
        found.append(
            SinkSummary(
                sink.name,
                state,
                round(1000 * seen.seconds_ago),
                sink.restarts,
                sink.failing,
                sink.last_failure,
            )
        )
    return found
