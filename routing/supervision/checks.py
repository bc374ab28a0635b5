"""The router's health checks. None of them blocks or calls the JVM."""

import time

from routing.hooks.configuration import NO_HOOKS
from routing.supervision.router_stats import STANDBY
from routing.supervision.supervisor import Supervisor
from routing.supervision.watchdog import Watchdog
from sluicemq.contracts.sizing import ROUTES_PER_DEVICE, devices_for_heap
from sluicemq.contracts.state_record import HOOKS_CHECK, POSITION_CHECK
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.health import Check, Failure

REPORT_SECONDS = 30.0
"""A shorter delay, as in a leader election, stays out of the state record."""
REPORT_ROLLOVERS = 3
"""So do fewer consecutive failed rollovers."""
REPORT_START_SECONDS = 300.0
"""So does a shorter start: a new JVM waits for executors, compiles its plan and loads the route table."""
HEARTBEAT_SECONDS = 5.0
"""A standby without a heartbeat for this long could not take over."""
_TOPICS_SHOWN = 5


def liveness_checks(watchdog: Watchdog) -> dict[str, Check]:
    """The checks of `/health/live`."""
    return {"progress": lambda: watchdog.stalled}


def readiness_checks(supervisor: Supervisor, watchdog: Watchdog) -> dict[str, Check]:
    """The checks of `/health/ready`."""

    def query() -> Failure | None:
        if supervisor.stats.state == STANDBY:
            return _standby_failure(supervisor)
        if supervisor.query is None:
            return Failure("no query is running; messages wait in Kafka")
        return (
            None if supervisor.election.is_won else Failure("the router is neither active nor a standby yet")
        )

    return {"query": query, "routing": lambda: watchdog.routing}


def reported_checks(supervisor: Supervisor, watchdog: Watchdog) -> dict[str, Check]:
    """The checks in the state record, which `sluicemq status` and the console show."""

    def routing() -> Failure | None:
        if supervisor.stats.state == STANDBY:
            return _standby_failure(supervisor)
        failure = watchdog.routing
        is_starting = not watchdog.has_started and not supervisor.stats.restarts
        limit = round_trip(supervisor.kafka).limit(REPORT_START_SECONDS if is_starting else REPORT_SECONDS)
        is_sustained = failure is not None and time.time() - (failure.since or 0.0) >= limit
        return watchdog.stalled or (failure if is_sustained else None)

    def targets() -> Failure | None:
        if supervisor.stats.state == STANDBY or not (paused := sorted(supervisor.plan.generation.paused)):
            return None
        more = f" and {len(paused) - _TOPICS_SHOWN} more" if len(paused) > _TOPICS_SHOWN else ""
        return Failure(
            f"messages wait for unavailable Kafka topics: {', '.join(paused[:_TOPICS_SHOWN])}{more}"
        )

    def rollover() -> Failure | None:
        stats = supervisor.stats
        if stats.state == STANDBY or stats.failed_rollovers < REPORT_ROLLOVERS:
            return None
        return Failure(f"rollovers keep failing: {stats.last_failure}")

    def memory() -> Failure | None:
        stats = supervisor.stats
        if not stats.is_out_of_memory and stats.heap_ratio <= 1:
            return None
        state = "has run out of memory" if stats.is_out_of_memory else "is getting too small"
        devices = 2 * max(stats.routes // ROUTES_PER_DEVICE, devices_for_heap(stats.heap_mib), 100_000)
        return Failure(
            f"the heap of {stats.heap_mib:,} MiB {state} with {stats.routes:,} routes: raise SLUICEMQ_DEVICES"
            f" (--devices) to {round(devices, -4):,}, or else spark.driver.memory and spark.executor.memory"
        )

    def broadcast() -> Failure | None:
        routes = supervisor.stats.routes
        most = supervisor.stats.most_routes
        if most is None or routes < most // 2:
            return None
        return Failure(
            f"the table has {routes:,} routes, and Spark broadcasts at most about {most:,}: raise"
            " spark.sql.maxBroadcastTableSize, or divide the fleet among clusters (docs/sizing.md)"
        )

    def slots() -> Failure | None:
        return Failure(shortage) if (shortage := supervisor.stats.slot_shortage) else None

    def position() -> Failure | None:
        stats = supervisor.stats
        starts = supervisor.plan.generation.starts or {}
        place = stats.history.describe_position(supervisor.topics.publishes, starts)
        return Failure(place) if place and stats.state != STANDBY else None

    def hooks() -> Failure | None:
        if supervisor.hooks is None:
            return None
        if error := supervisor.hooks.error:
            return Failure(f"the edited hooks are rejected, and the previous ones apply: {error}")
        return Failure(NO_HOOKS) if supervisor.hooks.configuration.is_empty else None

    def drops() -> Failure | None:
        error = None if supervisor.stats.state == STANDBY else supervisor.report_error
        return Failure(f"dropped messages are not counted: {error}") if error else None

    checks: dict[str, Check] = {
        "routing": routing,
        "targets": targets,
        "rollover": rollover,
        "memory": memory,
        "broadcast": broadcast,
        "slots": slots,
        POSITION_CHECK: position,
        HOOKS_CHECK: hooks,
        "drops": drops,
    }
    if supervisor.hooks and supervisor.hooks.failures:
        checks["hook errors"] = supervisor.hooks.failures.tally.failure
    return checks


def _standby_failure(supervisor: Supervisor) -> Failure | None:
    ticked_at = supervisor.election.ticked_at
    limit = round_trip(supervisor.kafka).limit(HEARTBEAT_SECONDS)
    if ticked_at is not None and time.monotonic() - ticked_at < limit:
        return None
    return Failure("the standby cannot take over: Kafka or its JVM does not respond")
