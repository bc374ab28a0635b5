"""Serves the sinks' metrics and health over HTTP from the driver."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cached_property

from sinks.metrics import BEHIND_SECONDS, PREFIX, QueryCheck, SinkCollector, StoreCheck
from sinks.supervision import Supervisor
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.addresses import Address
from sluicemq.telemetry.health import FRESH_SECONDS, CachedCheck, Check
from sluicemq.telemetry.last_batch import LastBatchCollector
from sluicemq.telemetry.registry import process_registry
from sluicemq.telemetry.server import serving

_CHECK_ROUND_TRIPS = 20  # a sink that is behind also reads a record of each partition


@dataclass(frozen=True)
class Watched:
    """One sink of a process."""

    name: str
    supervisor: Supervisor
    interval_ms: int
    """The batch interval."""

    @cached_property
    def store(self) -> StoreCheck:
        """The check of its destination, which also measures the lag."""
        return StoreCheck(self.supervisor, BEHIND_SECONDS + 2 * self.interval_ms / 1_000)

    @cached_property
    def checks(self) -> dict[str, Check]:
        """Its readiness checks, shared by the probes and the state records."""
        # Positions move once per batch, and reading those of a Delta table is a Spark job.
        fresh = max(FRESH_SECONDS, self.interval_ms / 4_000)
        return {
            "query": CachedCheck(QueryCheck(self.supervisor), fresh=0),
            "store": CachedCheck(self.store, fresh=fresh, limit=self._limit),
        }

    def _limit(self, seconds: float) -> float:
        return round_trip(self.supervisor.kafka).limit(seconds, _CHECK_ROUND_TRIPS)


def observed(
    name: str, sinks: Sequence[Watched], address: Address | None, live: Mapping[str, Check]
) -> AbstractContextManager[None]:
    """Serve metrics and health while the block runs.

    Args:
        name: The process name.
        sinks: Its sinks. With several, check names end in the sink's name.
        address: The listen address; None disables the server.
        live: The liveness checks.

    Raises:
        OSError: Binding failed; `filename` holds the address.
    """
    checks: dict[str, Check] = {}
    stores: dict[str, tuple[Supervisor, StoreCheck]] = {}
    for sink in sinks:
        stores[sink.name] = (sink.supervisor, sink.store)
        suffix = f"-{sink.name}" if len(sinks) > 1 else ""
        checks |= {kind + suffix: check for kind, check in sink.checks.items()}
    registry = process_registry("sink", sink=name)
    registry.register(SinkCollector(stores))
    registry.register(LastBatchCollector(PREFIX, {(sink.name,): sink.supervisor for sink in sinks}, ["sink"]))
    return serving(registry, address, checks, live)
