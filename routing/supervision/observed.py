"""What runs beside the supervisor in the driver: metrics, probes, the watchdog and the state record."""

import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

from routing.supervision import disk_watch, transaction_watch
from routing.supervision.checks import liveness_checks, readiness_checks, reported_checks
from routing.supervision.jvm import Jvm
from routing.supervision.metrics import PREFIX
from routing.supervision.router_stats import STANDBY
from routing.supervision.status_reporter import describe, router_reporter
from routing.supervision.supervisor import Supervisor
from routing.supervision.watchdog import Watchdog
from sluicemq.contracts import drop_record
from sluicemq.contracts.state_record import INBOX_TRANSACTION_CHECK, TRANSACTION_CHECK
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.addresses import Address
from sluicemq.telemetry.health import Health
from sluicemq.telemetry.last_batch import LastBatchCollector
from sluicemq.telemetry.server import serving

_FIRST_PAUSE = 10.0  # seconds; the first query needs the CPU, and a new cluster has no topics yet


@contextmanager
def observed(
    supervisor: Supervisor,
    jvm: Jvm,
    trigger: str,
    address: Address | None,
    router_id: str | None,
    *,
    watches_disk: bool = True,
) -> Iterator[None]:
    """Monitor the router for the length of the block, and serve HTTP if there is an address.

    Raises:
        OSError: The address, given in `filename`, cannot be bound.
    """

    def stop_reporting() -> None:
        reporter.stop(round_trip(supervisor.kafka).request_seconds)

    def abort(reason: str) -> None:
        try:
            supervisor.stats.process_failed(reason)
            stop_reporting()
            sys.stderr.write(f"The router has stopped: {reason}\n")
            sys.stderr.flush()
        finally:
            os._exit(1)  # the main thread may be blocked in the JVM

    def is_routing() -> bool:
        return supervisor.stats.state != STANDBY

    topics = supervisor.topics
    disks = disk_watch.DiskWatch(supervisor.kafka, topics)
    transactions = transaction_watch.TransactionWatch(supervisor.kafka, (topics.publishes, topics.inbox))
    watchdog = Watchdog(
        supervisor,
        abort,
        awaits_jvm=lambda: jvm.is_awaited,
        is_held_back=lambda: transactions.holds_back(topics.publishes),
    )
    checks = reported_checks(supervisor, watchdog) | {
        TRANSACTION_CHECK: lambda: transactions.failure(topics.publishes),
        INBOX_TRANSACTION_CHECK: lambda: transactions.failure(topics.inbox),
    }
    state = describe(supervisor, trigger, Health.of(checks), router_id, lambda: disks.state)
    reporter = router_reporter(supervisor, state)
    registry = supervisor.metrics.registry
    drops = supervisor.metrics.drops
    registry.register(LastBatchCollector(PREFIX, {(): supervisor}))
    registry.register(disks)
    ready = readiness_checks(supervisor, watchdog)
    with ExitStack() as stack:
        if trigger == "available-now":
            # It routes no new marker, and must not overwrite the state of a router that runs beside it.
            del ready["routing"]
        else:
            reporter.start()
            stack.callback(stop_reporting)
            stack.enter_context(watchdog.running())
            if watches_disk:
                stack.enter_context(_repeating(disks.update, disk_watch.INTERVAL_SECONDS))
            stack.enter_context(_repeating(transactions.update, transaction_watch.INTERVAL_SECONDS))
        if supervisor.hooks and (failures := supervisor.hooks.failures):
            registry.register(failures.tally)
            stack.enter_context(failures.following(is_routing, drops.add))
        if supervisor.hooks and (trials := supervisor.hooks.trials):
            stack.enter_context(trials.serving(is_routing))
        if drop_log := supervisor.drop_log:
            stack.enter_context(
                drop_log.following(lambda value: drops.add(drop_record.decode(value)), is_routing)
            )
        stack.enter_context(serving(registry, address, ready, live=liveness_checks(watchdog)))
        yield


@contextmanager
def _repeating(update: Callable[[], None], seconds: float) -> Iterator[None]:
    """In a thread that the stop does not wait for, because it may be waiting for Kafka."""
    stopping = threading.Event()

    def repeat() -> None:
        pause = _FIRST_PAUSE
        while not stopping.wait(pause):
            update()
            pause = seconds

    threading.Thread(target=repeat, name=update.__qualname__, daemon=True).start()
    try:
        yield
    finally:
        stopping.set()
