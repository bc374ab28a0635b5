"""Reports a router's state, every few seconds and after each change. Failover does not depend on these records."""

import os
import socket
import uuid
from collections.abc import Callable

from routing.supervision.supervisor import Supervisor
from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import DiskState, RouterState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.failure_history import Report
from sluicemq.kafka_io.state_reporter import INTERVAL_SECONDS, StateReporter
from sluicemq.kafka_io.writing import driver_writer
from sluicemq.telemetry.growth import Growth
from sluicemq.telemetry.health import Health
from sluicemq.telemetry.version import installed_version


def router_reporter(supervisor: Supervisor, state: Callable[[], RouterState]) -> StateReporter:
    """Reports what `state` returns."""

    def load_history() -> None:
        own = state()
        supervisor.stats.history.load(supervisor.kafka, topic, lambda report: _precedes(report, own))

    writer = driver_writer(supervisor.kafka)
    topic = supervisor.topics.states
    return StateReporter(
        "the router",
        topic,
        lambda: writer.producer,
        lambda: [state_record.encode(state())],
        supervisor.stats.changed,
        load_history,
    )


def _precedes(report: Report, own: RouterState) -> bool:
    """Without configured ids, a predecessor is a router of this host whose process has ended."""
    if not isinstance(report, RouterState):
        return False
    if report.router_id == own.router_id:
        return True
    host, _, pid = report.router_id.rpartition("-")
    if own.has_stable_id or report.has_stable_id or host != socket.gethostname():
        return False
    try:
        os.getpgid(int(pid))
    except (OSError, ValueError, OverflowError) as error:
        return isinstance(error, ProcessLookupError)
    return False


def describe(
    supervisor: Supervisor,
    trigger: str,
    health: Health,
    router_id: str | None = None,
    disk: Callable[[], DiskState | None] = lambda: None,
) -> Callable[[], RouterState]:
    """Return a function that gives the current state. The id defaults to the host name and process id."""
    incarnation = uuid.uuid4().hex
    started_at_ms = epoch_ms()
    installed = installed_version()
    name = router_id or f"{socket.gethostname()}-{os.getpid()}"
    removable = supervisor.topics.downlink_prefix, supervisor.topics.application_share_prefix
    drops = Growth()

    def state() -> RouterState:
        plan = supervisor.plan
        stats = supervisor.stats
        dropped = supervisor.metrics.drops.totals()
        routed = plan.generation.offsets if not stats.routed else stats.routed
        return RouterState(
            at_ms=epoch_ms(),
            interval_s=INTERVAL_SECONDS,
            boot=incarnation,
            started_at_ms=started_at_ms,
            state=stats.state,
            version=installed,
            trigger=trigger,
            rollover_seconds=supervisor.rollover_seconds,
            generation=plan.generation.number,
            generation_started_at_ms=stats.generation_started_at_ms,
            rollovers=stats.rollovers,
            postponed_rollovers=stats.postponed_rollovers,
            last_rollover_ms=stats.last_rollover_ms,
            restarts=stats.history.earlier_restarts + stats.restarts,
            last_failure=stats.last_failure or stats.history.last,
            failures_in_a_row=stats.history.in_a_row,
            quarantine=tuple(sorted(plan.quarantine)),
            missing=tuple(sorted(plan.missing)),
            paused_downlinks=tuple(
                sorted(topic for topic in plan.generation.paused if topic.startswith(removable))
            ),
            shapes=len(plan.shapes),
            routed=tuple(offset for _, offset in sorted((routed or {}).items())),
            failing=state_record.failing_checks(health.failing()),
            router_id=name,
            has_stable_id=bool(router_id),
            is_active=stats.is_active,
            takeovers=stats.takeovers,
            disk=disk(),
            hooks=supervisor.hooks.states() if supervisor.hooks else None,
            dropped=dropped,
            dropped_per_s=drops.per_second(sum(dropped.values())),
        )

    return state
