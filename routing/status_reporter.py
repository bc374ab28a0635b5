"""Reports a router's state to `tbmq.sys.state`, every few seconds and after each change.

It has its own thread, because a rollover can block the supervisor for a minute. Failover does not depend on these
records, and they are dropped while Kafka is unavailable.
"""

from __future__ import annotations

import logging
import os
import socket
import threading
import uuid
from collections.abc import Callable

from contracts import state_record
from contracts.state_record import RouterState
from contracts.wall_clock import epoch_ms
from kafkaio import Kafka, KafkaError, KafkaException, Message
from routing.driver_writer import driver_writer
from routing.supervision import Supervisor
from sluicemq.kafka.timeouts import round_trip
from telemetry.health import Health
from telemetry.version import installed_version

INTERVAL_SECONDS = 5.0

_log = logging.getLogger(__name__)


class RouterReporter:
    """The router's status reporter."""

    def __init__(
        self, kafka: Kafka, topic: str, describe: Callable[[], RouterState], changed: threading.Event
    ) -> None:
        """Prepare to report.

        Args:
            kafka: Bootstrap servers.
            topic: `tbmq.sys.state`.
            describe: Returns the current state; called in another thread.
            changed: Set when it has changed.
        """
        self._topic = topic
        self._describe = describe
        self._changed = changed
        self._stopping = threading.Event()
        self._is_failing = False
        self._writer = driver_writer(kafka)
        self._round_trip = round_trip(kafka)
        self._thread = threading.Thread(target=self._run, name="status-reporter", daemon=True)

    def start(self) -> None:
        """Report now, and then periodically."""
        self._thread.start()

    def stop(self) -> None:
        """Report the final state, if reporting was started."""
        if not self._thread.is_alive():
            return
        self._stopping.set()
        self._changed.set()
        self._thread.join()
        self._report()
        self._writer.producer.flush(self._round_trip.request_seconds)

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._changed.clear()
            self._report()
            self._writer.producer.poll(0)
            self._changed.wait(INTERVAL_SECONDS)

    def _report(self) -> None:
        state = self._describe()
        key, value = state_record.encode(state)
        try:
            self._writer.producer.produce(self._topic, value, key, on_delivery=self._on_delivery)
            if state.is_active:
                self._writer.producer.produce(self._topic, value, state_record.ROUTER_KEY)
        except (BufferError, KafkaException) as error:
            _log.debug("the router's state could not be written: %s", error)

    def _on_delivery(self, error: KafkaError | None, _: Message) -> None:
        if error is not None and not self._is_failing:
            _log.warning("Cannot write the router's state to %s: %s", self._topic, error.str())
        self._is_failing = error is not None


def describe(
    supervisor: Supervisor, trigger: str, health: Health, router_id: str | None = None
) -> Callable[[], RouterState]:
    """Return a function that gives the current state. The id defaults to the host name and process id."""
    boot, started_at_ms, installed = uuid.uuid4().hex, epoch_ms(), installed_version()
    name = router_id or f"{socket.gethostname()}-{os.getpid()}"

    def state() -> RouterState:
        plan, stats = supervisor.plan, supervisor.stats
        routed = plan.generation.offsets if not stats.routed else stats.routed
        return RouterState(
            at_ms=epoch_ms(),
            interval_s=INTERVAL_SECONDS,
            boot=boot,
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
            restarts=stats.restarts,
            last_failure=stats.last_failure,
            quarantine=tuple(sorted(plan.quarantine)),
            missing=tuple(sorted(plan.missing)),
            shapes=len(plan.shapes),
            routed=tuple(offset for _, offset in sorted((routed or {}).items())),
            failing=state_record.failing_checks(health.failing()),
            router_id=name,
            has_stable_id=bool(router_id),
            is_active=stats.is_active,
            takeovers=stats.takeovers,
        )

    return state
