"""What is wrong with a cluster, by its components' state records; pure.

The one source of the warnings in `sluicemq status`, the API, the console and `sluicemq up`.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Enum

from admin.cluster.differences import differences
from admin.cluster.disk import disk_problem
from admin.cluster.integrations import current_worker, running_workers
from admin.cluster.quotas import describe, nearly_full
from admin.cluster.states import ALIVE, STOPPED, UNRESPONSIVE, StateView
from admin.formatting import counted, duration, first_few, node_kind
from sluicemq.contracts.cluster_version import VERSION, mismatch
from sluicemq.contracts.state_record import (
    BUSY_WAIT_SECONDS,
    COMBINED,
    COORDINATOR,
    EDGE,
    INBOX_TRANSACTION_CHECK,
    POSITION_CHECK,
    SESSION_SINK,
    TRANSACTION_CHECK,
    FailingCheck,
    GatewayState,
)
from sluicemq.kafka_config.timeouts import SLOW_SECONDS
from sluicemq.telemetry.integrations import FILTER

_UNANSWERED = 10
"""More unanswered probes than this mean that the router has stalled (`coordinator.publishing.prober`)."""
_ROUTER = "The router"
_BEHIND_RECORDS, _BEHIND_MS = 50_000, 1_000
"""A backlog and a median latency that a burst or a rollover does not reach together."""
_RETRY_SECONDS = 20.0
"""As for a node's checks: a failure that a few retries overcome is no problem."""
_TAKEOVER_SECONDS = 60.0
"""A standby takes over from a lost machine only after that worker's keep-alive has run out."""


class Cause(Enum):
    """What problems have in common, worst first. One that explains or outweighs others comes before them."""

    KAFKA = "Kafka is unavailable"
    VERSION = "The cluster has another version"
    NO_SERVICE = "Messages are not delivered"
    DOWN = "Components are down"
    DISK = "A disk is filling up"
    SLOW_KAFKA = "Kafka is slow"
    FAILING = "Checks fail"
    OVERLOAD = "Components are overloaded"
    INTEGRATION = "Integrations are interrupted"
    LIMIT = "Quotas are nearly full"
    SETTINGS = "Settings differ"
    DRAIN = "Nodes are draining"
    SECURITY = "Settings are insecure"


_CAUSE_OF_CHECK = {"kafka": Cause.KAFKA, "routing": Cause.NO_SERVICE, "disk": Cause.DISK}
_TRANSACTION_CHECKS = (TRANSACTION_CHECK, INBOX_TRANSACTION_CHECK)


@dataclass(frozen=True)
class Problem:
    """One warning. `component` and `kind` identify it while the numbers in its text change."""

    component: str
    """As the subject of a sentence."""
    kind: str
    text: str
    cause: Cause = Cause.FAILING


def problems(view: StateView) -> list[Problem]:
    """All current problems, worst first; empty if the cluster is healthy."""
    sources = (
        _of_version,
        _of_kafka,
        _of_disk,
        _of_gateways,
        _of_routers,
        _of_probes,
        _of_partitions,
        _of_sinks,
        _of_integrations,
        _of_settings,
        _of_quotas,
    )
    found = [problem for source in sources for problem in source(view)]
    # Every router reports an open transaction. One in their input also explains why they route nothing.
    held = {problem.kind: problem for problem in found if problem.kind in _TRANSACTION_CHECKS}
    explained = ("routing", "probes") if TRANSACTION_CHECK in held else ()
    found = [*held.values(), *(problem for problem in found if problem.kind not in (*held, *explained))]
    return sorted(found, key=lambda problem: list(Cause).index(problem.cause))


def security_problems(view: StateView) -> list[Problem]:
    """Insecure settings. They may be deliberate, so they do not make a cluster unhealthy."""
    return [
        _problem(
            _name(state),
            "unauthenticated",
            f"accepts clients on {', '.join(state.unauthenticated_listeners)} without authentication:"
            " enable an authentication provider, or listen on loopback",
            Cause.SECURITY,
        )
        for state in view.running_nodes()
        if state.unauthenticated_listeners
    ]


def _of_version(view: StateView) -> Iterator[Problem]:
    has_run = view.gateways() or view.routers()  # otherwise its topics may only be missing or unread
    if view.version != VERSION and has_run:
        yield Problem("The cluster", "version", f"{mismatch(view.version)}.", Cause.VERSION)


def _of_kafka(view: StateView) -> Iterator[Problem]:
    slow = [state for state in view.running_nodes() if state.kafka_round_trip_ms >= 1_000 * SLOW_SECONDS]
    if not slow:
        return
    seconds = max(state.kafka_round_trip_ms for state in slow) / 1_000
    nodes = first_few([state.node for state in slow])
    suspect = (
        "the link to Kafka"
        if all(state.role == EDGE for state in slow)
        else "the brokers' load and the network"
    )
    up_to = "up to " if len(slow) > 1 else ""
    yield _problem(
        "Kafka",
        "slow",
        f"is slow: a round trip takes {up_to}{seconds:.1f} s from {nodes}. Check {suspect}",
        Cause.SLOW_KAFKA,
    )


def _of_disk(view: StateView) -> Iterator[Problem]:
    if (router := view.router()) and (disk := router[0].disk) and (problem := disk_problem(disk)):
        yield _problem("Kafka's disk", "disk", problem, Cause.DISK)


def _of_gateways(view: StateView) -> Iterator[Problem]:
    gateways = view.gateways()
    running = {state.role for state, seen in gateways if seen.liveness == ALIVE}
    edges = sum(state.role == EDGE and seen.liveness != STOPPED for state, seen in gateways)
    are_edges_unserved = bool(edges) and not running & {COMBINED, COORDINATOR}
    for state, seen in gateways:
        if state.role == EDGE and are_edges_unserved:
            continue  # its reports pass through a coordinator, so their absence says nothing about it
        who = _name(state)
        if seen.liveness == UNRESPONSIVE:
            link = " and reaches Kafka" if state.role == EDGE else ""
            yield _unresponsive(who, seen.seconds_ago, f"{link}, or remove it from the node list")
        elif seen.liveness == ALIVE:
            yield from _failing(who, state.failing)
            if state.drain_rate:
                yield _problem(
                    who,
                    "draining",
                    f"is draining, and has {counted(state.connections, 'client')} left",
                    Cause.DRAIN,
                )
            if (admission := state.admission) and admission.longest_wait_s >= BUSY_WAIT_SECONDS:
                yield _problem(
                    who,
                    "busy",
                    f"is busy: {counted(admission.waiting, 'client')} waiting to connect, for up to"
                    f" {admission.longest_wait_s:.0f} s. If this outlasts a reconnect storm, add gateways",
                    Cause.OVERLOAD,
                )
            if error := state.authentication.error:
                yield _problem(who, "authentication", f"keeps its previous authentication providers: {error}")
    if are_edges_unserved:
        yield Problem(
            "The MQTT service",
            "no coordinator",
            f"No coordinator is running, so {counted(edges, 'edge')} cannot accept clients or forward messages:"
            " start `sluicemq coordinator` or `sluicemq gateway` near Kafka.",
            Cause.NO_SERVICE,
        )
    elif not running - {COORDINATOR}:
        yield Problem("The MQTT service", "no gateway", "No gateway is running.", Cause.NO_SERVICE)


def _of_routers(view: StateView) -> Iterator[Problem]:
    routers = view.routers()
    active = view.active_router()
    for state, seen in routers:
        who = f"Router {state.router_id}" if len(routers) > 1 else _ROUTER
        if seen.liveness == UNRESPONSIVE:
            forget = f", or run `sluicemq status --forget-router {state.router_id}`"
            yield _unresponsive(who, seen.seconds_ago, "" if who == _ROUTER else forget)
        elif state.state == "stopped" and active:
            continue
        elif state.state in ("failed", "waiting_for_kafka", "restarting", "stopped"):
            what = "has failed" if state.state == "failed" else f"is {state.state.replace('_', ' ')}"
            predicate = f"{what}: {state.last_failure}" if state.last_failure else what
            yield _problem(who, state.state, predicate, Cause.DOWN if active else Cause.NO_SERVICE)
            yield from _failing(who, (check for check in state.failing if check.name == POSITION_CHECK))
        else:
            yield from _failing(who, state.failing)
    if not active and any(state.state == "standby" and seen.liveness == ALIVE for state, seen in routers):
        yield Problem(_ROUTER, "no active", "No router is active: see the standby's log.", Cause.NO_SERVICE)
    if (router := view.router()) and (topics := ", ".join(router[0].quarantine)):
        yield _problem(_ROUTER, "quarantine", f"skips missing or unavailable topics: {topics}")


def _of_probes(view: StateView) -> Iterator[Problem]:
    unanswered = ", ".join(
        gateway.node for gateway in view.running_nodes() if gateway.router.outstanding_probes > _UNANSWERED
    )
    if unanswered:
        yield _problem(
            _ROUTER, "probes", f"does not answer {unanswered}: messages wait in Kafka", Cause.NO_SERVICE
        )


def _of_partitions(view: StateView) -> Iterator[Problem]:
    """A router that works and stays behind needs more tasks, and it has one for each partition."""
    active = view.active_router()
    if active is None or active[0].state not in ("running", "rolling_over"):
        return
    reports = [state.router for state in view.running_nodes()]
    slow = [report for report in reports if report.latency_ms and report.latency_ms.p50 >= _BEHIND_MS]
    if (worst := max(slow, key=lambda report: report.backlog or 0, default=None)) and (
        worst.backlog or 0
    ) >= _BEHIND_RECORDS:
        partitions = len(worst.routed)
        yield _problem(
            _ROUTER,
            "partitions",
            f"stays {worst.backlog:,} records behind, and can use only {counted(partitions, 'core')}, one for each"
            " partition. If its machines have idle cores, restore a backup with more partitions (docs/backup.md)",
            Cause.OVERLOAD,
        )


def _of_sinks(view: StateView) -> Iterator[Problem]:
    for state, seen in view.sinks():
        who = f"Sink {state.name}"
        if seen.liveness == UNRESPONSIVE:
            yield _unresponsive(
                who, seen.seconds_ago, f", or run `sluicemq status --forget-sink {state.name}`"
            )
        elif state.state == "failed":
            yield _problem(
                who, "failed", f"has exited: {'; '.join(check.reason for check in state.failing)}", Cause.DOWN
            )
        elif state.failing:
            yield from _failing(who, state.failing)
        elif state.state == "stopped" and state.name == SESSION_SINK:
            yield _problem(
                who, "stopped", "is stopped: persistent sessions resume more slowly until it runs", Cause.DOWN
            )


def _of_integrations(view: StateView) -> Iterator[Problem]:
    for name, workers in view.integrations().items():
        who = f"Integration {name}"
        forget = f", or run `sluicemq status --forget-integration {name}`"
        state, seen = current_worker(workers)
        running = running_workers(workers)
        if seen.liveness == UNRESPONSIVE:
            yield _unresponsive(who, seen.seconds_ago, forget)
        elif seen.liveness == STOPPED:
            yield _problem(
                who,
                "stopped",
                f"is stopped, and its messages wait: start a worker{forget}",
                Cause.INTEGRATION,
            )
        elif state.state == "standby":
            uptime = max(component.at_ms - component.started_at_ms for component in running) / 1_000
            since_ends = [other.seconds_ago for _, other in workers if other.liveness != ALIVE]
            if min([uptime, *since_ends]) > _TAKEOVER_SECONDS:
                yield _problem(
                    who, "no active", "has no active worker: see the standby's log", Cause.INTEGRATION
                )
        for component in running:
            for check in component.failing:
                if (seconds := (component.at_ms - check.since_ms) / 1_000) >= _RETRY_SECONDS:
                    retrying = f"has been retrying on worker {component.worker} for {duration(seconds)}"
                    yield _problem(
                        who,
                        f"{component.worker} {check.name}",
                        f"{retrying}: {check.reason}",
                        Cause.INTEGRATION,
                    )
            for check in component.refused:
                if check.name.startswith(FILTER):  # unlike a refused topic, it leaves no dead letters
                    yield _problem(
                        who,
                        check.name,
                        f"gets nothing for the {check.name}: {check.reason}",
                        Cause.INTEGRATION,
                    )


def _of_settings(view: StateView) -> Iterator[Problem]:
    for name, kind, predicate in differences(view):
        yield _problem(name, kind, predicate, Cause.SETTINGS)


def _of_quotas(view: StateView) -> Iterator[Problem]:
    for setting, usage in nearly_full(view).items():
        yield Problem(f"The quota {setting}", "quota", f"{describe(usage)}.", Cause.LIMIT)


def _name(state: GatewayState) -> str:
    return f"{node_kind(state.role).capitalize()} {state.node}"


def _failing(who: str, checks: Iterable[FailingCheck]) -> Iterator[Problem]:
    for check in checks:
        if check.name in _TRANSACTION_CHECKS:
            yield _problem("Kafka", check.name, f"holds messages back: {check.reason}", Cause.NO_SERVICE)
            continue
        cause = _CAUSE_OF_CHECK.get(check.name, Cause.FAILING)
        yield _problem(who, check.name, f"fails its {check.name} check: {check.reason}", cause)


def _unresponsive(who: str, seconds: float, alternative: str = "") -> Problem:
    return _problem(
        who,
        UNRESPONSIVE,
        f"has not reported for {seconds:.0f} s: check that it runs{alternative}",
        Cause.DOWN,
    )


def _problem(who: str, kind: str, predicate: str, cause: Cause = Cause.FAILING) -> Problem:
    return Problem(who, kind, f"{who} {predicate.rstrip('.')}.", cause)
