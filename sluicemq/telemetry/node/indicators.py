"""What a role exposes for monitoring."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from prometheus_client.registry import Collector

from sluicemq.contracts.quotas import QuotaUsage
from sluicemq.contracts.state_record import AdmissionState
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Check

ReadQuotas = Callable[[], Sequence[QuotaUsage]]


@dataclass(frozen=True)
class Indicators:
    """Checks may run in any thread; `gauges`, `status` and `quotas` are read in the event loop."""

    counters: Counters
    components: Mapping[str, Check] = field(default_factory=dict)
    """Readiness checks whose failures also appear in the status record."""
    dependencies: Mapping[str, Check] = field(default_factory=dict)
    """Readiness checks of the router, the store and a drain, which the status records show in their own ways."""
    gauges: Mapping[str, Callable[[], float]] = field(default_factory=dict)
    """By the names in `collector.GAUGES`."""
    status: Mapping[str, Callable[[], Any]] = field(default_factory=dict)
    """By the field names of `GatewayState`."""
    collectors: Sequence[Collector] = ()
    quotas: Sequence[ReadQuotas] = ()

    def __or__(self, other: Indicators) -> Indicators:
        """Those of two roles in one process, which share their counters."""
        return Indicators(
            self.counters,
            {**self.components, **other.components},
            {**self.dependencies, **other.dependencies},
            {**self.gauges, **other.gauges},
            {**self.status, **other.status},
            [*self.collectors, *other.collectors],
            [*self.quotas, *other.quotas],
        )


def round_trip_indicators(counters: Counters, seconds: Callable[[], float]) -> Indicators:
    """Kafka's round trip as a metric and in the status record. It is no check, because slow is not down (I17)."""
    return Indicators(
        counters,
        gauges={"kafka_round_trip_seconds": seconds},
        status={"kafka_round_trip_ms": lambda: round(1_000 * seconds(), 1)},
    )


def admission_indicators(counters: Counters, state: Callable[[], AdmissionState]) -> Indicators:
    """The connects that wait or are in progress. They are no check, because a busy node is still ready (I21)."""
    return Indicators(
        counters,
        gauges={
            "connects_waiting": lambda: state().waiting,
            "connect_longest_wait_seconds": lambda: state().longest_wait_s,
            "connects_in_progress": lambda: state().in_progress,
            "connect_limit": lambda: state().limit,
        },
        status={"admission": state},
    )


def quota_indicators(counters: Counters, **kinds: ReadQuotas) -> Indicators:
    """Quotas in the status record, and the fullest of each kind as the gauge `<kind>_quota_ratio`."""
    gauges = {f"{kind}_quota_ratio": partial(_highest_ratio, read) for kind, read in kinds.items()}
    return Indicators(counters, gauges=gauges, quotas=list(kinds.values()))


def _highest_ratio(read: ReadQuotas) -> float:
    return max((usage.ratio for usage in read()), default=0.0)
