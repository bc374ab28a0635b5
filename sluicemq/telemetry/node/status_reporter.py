"""Writes a node's status records, history records and `$SYS` values, each at its own interval."""

import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from resource import getpagesize
from typing import Protocol

from sluicemq.contracts import historical_record, state_record
from sluicemq.contracts.client_drops import MAX_LISTED
from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.contracts.link.port import InboundMessage, Log
from sluicemq.contracts.state_record import EDGE, FailingCheck, GatewayState, Rates, failing_checks
from sluicemq.contracts.wall_clock import epoch_ms, machine_ms
from sluicemq.telemetry.counters import Counters, dropped
from sluicemq.telemetry.health import Check, Health
from sluicemq.telemetry.node.event_loop import Periodic
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.node.system_topics import ChangedValues, values_of
from sluicemq.telemetry.version import installed_version

_STALLED_SECONDS = 5.0  # reports are then skipped: the next one supersedes them
_LASTING_MS = 20_000  # a shorter failure, such as a broker's failover, is left out of the state record
_EDGE_LISTED = 5  # clients with drops; its link may be metered
_STATM = Path("/proc/self/statm")


class RateMeter:
    """A node's message rates and CPU, averaged over the time since the previous measurement."""

    def __init__(self, counters: Counters) -> None:
        self._counters = counters
        self._at = time.monotonic()
        self._totals = self._read()

    def measure(self) -> tuple[Rates, float]:
        """The message rates, and the CPU use in percent of one core."""
        at = time.monotonic()
        totals = self._read()
        seconds = max(at - self._at, 1e-3)
        *rates, cpu = (
            round((now - before) / seconds, 1) for now, before in zip(totals, self._totals, strict=True)
        )
        self._at = at
        self._totals = totals
        return Rates(*rates), cpu

    def _read(self) -> tuple[float, ...]:
        counters = self._counters
        return counters.publishes, counters.deliveries, dropped(counters.as_dict()), 100 * time.process_time()


def resident_bytes() -> int | None:
    """The process's resident memory; None outside Linux."""
    try:
        return int(_STATM.read_text().split()[1]) * getpagesize()
    except OSError, ValueError, IndexError:
        return None


class ComponentHealth:
    """The failing checks of a node's components (I16). They run off the event loop, because some wait for Kafka."""

    def __init__(self, checks: Mapping[str, Check]) -> None:
        self._health = Health.of(checks)
        self._failing: tuple[FailingCheck, ...] = ()

    def failing(self) -> tuple[FailingCheck, ...]:
        """The lasting failures as of the previous call. Does not block."""
        threading.Thread(target=self._check, name="component-health", daemon=True).start()
        return self._failing

    def _check(self) -> None:
        found = failing_checks(self._health.failing())
        self._failing = tuple(check for check in found if machine_ms() - check.since_ms >= _LASTING_MS)


class ReportSettings(Protocol):
    """The part of a node's configuration that applies here. Intervals are in seconds; 0 disables a report."""

    @property
    def node(self) -> str:
        """The node id."""

    @property
    def state_interval(self) -> float:
        """For `tbmq.sys.state`."""

    @property
    def historical_interval(self) -> float:
        """For `tbmq.sys.historical.data`."""

    @property
    def sys_interval(self) -> float:
        """For `$SYS`."""


class StatusReporter:
    """One per process, whatever its roles. Reports do not pile up while Kafka stalls."""

    def __init__(
        self,
        settings: ReportSettings,
        incarnation: str,
        role: str,
        indicators: Indicators,
        *,
        append: Callable[[Log, bytes, bytes], None],
        publish: Callable[[InboundMessage], None],
        stalled_for: Callable[[], float],
    ) -> None:
        """`append`, `publish` and `stalled_for` are as in `Link`."""
        self._indicators = indicators
        self._append = append
        self._stalled_for = stalled_for
        self._started_at = time.monotonic()
        now_ms = epoch_ms()
        self._identity = GatewayState(
            settings.node,
            now_ms,
            settings.state_interval,
            incarnation,
            now_ms,
            installed_version(),
            role=role,
        )
        self._meter = RateMeter(indicators.counters)
        self._health = ComponentHealth(indicators.components)
        self._publisher = ChangedValues(settings.node, publish)
        self._values = Periodic(settings.sys_interval, self._publish_values)
        self._history = Periodic(settings.historical_interval, self._write_history)
        self._status = Periodic(settings.state_interval, self._write_status)

    def start(self) -> None:
        """Report now, and then at the intervals."""
        for report in (self._values, self._history, self._status):
            report.start()

    def rejoined(self, incarnation: str) -> None:
        """Report as another incarnation from now on."""
        # An edge that started offline has only now learnt the cluster's time.
        started_at_ms = epoch_ms() - round(1_000 * (time.monotonic() - self._started_at))
        self._identity = replace(self._identity, boot=incarnation, started_at_ms=started_at_ms)
        self._publisher.forget()  # the cluster may have been restored meanwhile
        if self._status.is_running:
            self._write_status()

    def stop(self) -> None:
        """Write the final records; the caller flushes them."""
        if self._history.is_running:
            self._write_history()
        if self._status.is_running:
            self._write_status(is_stopped=True)
        for report in (self._values, self._history, self._status):
            report.stop()

    def _snapshot(self) -> GatewayState:
        fields = {name: read() for name, read in self._indicators.status.items()}
        return replace(
            self._identity, at_ms=epoch_ms(), counters=self._indicators.counters.as_dict(), **fields
        )

    def _publish_values(self) -> None:
        if not self._publisher.unsettled_bytes:
            self._publisher.update(values_of(self._snapshot(), time.monotonic() - self._started_at))

    def _write_history(self) -> None:
        if self._stalled_for() < _STALLED_SECONDS:
            self._append(Log.HISTORY, *historical_record.encode(_history_of(self._snapshot())))

    def _write_status(self, *, is_stopped: bool = False) -> None:
        if self._stalled_for() >= _STALLED_SECONDS and not is_stopped:
            return
        state = self._snapshot()
        rates, cpu_percent = self._meter.measure()
        state = replace(
            state,
            is_stopped=is_stopped,
            messages=rates,
            cpu_percent=cpu_percent,
            memory_bytes=resident_bytes(),
            quotas=tuple(
                usage for read in self._indicators.quotas for usage in read() if usage.is_nearly_full
            ),
            failing=() if is_stopped else self._health.failing(),
            most_dropped=self._indicators.counters.ranking.top(
                _EDGE_LISTED if state.role == EDGE else MAX_LISTED
            ),
            # Counters at zero would double an idle edge's traffic.
            counters={name: count for name, count in state.counters.items() if count or state.role != EDGE},
        )
        self._append(Log.STATES, *state_record.encode(state))


def _history_of(state: GatewayState) -> HistoricalRecord:
    numbers = {
        **state.counters,
        historical_record.CONNECTIONS_NOW: state.connections,
        historical_record.SUBSCRIPTIONS_NOW: state.subscriptions,
    }
    if (latency := state.router.latency_ms) is not None:
        numbers[historical_record.ROUTER_P50_NOW] = round(1_000 * latency.p50)
        numbers[historical_record.ROUTER_P99_NOW] = round(1_000 * latency.p99)
    if state.router.backlog is not None:
        numbers[historical_record.ROUTER_BACKLOG_NOW] = state.router.backlog
    return HistoricalRecord(state.node, state.at_ms, numbers)
