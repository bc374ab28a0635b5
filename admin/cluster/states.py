"""The latest state record of each component, and which components have stopped reporting."""

import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from admin.errors import KafkaUnavailableError
from sluicemq.contracts import cluster_version, state_record, tenant_record
from sluicemq.contracts.cluster_settings import KEY_PREFIX, RecordedSettings
from sluicemq.contracts.state_record import (
    ComponentState,
    GatewayState,
    IntegrationState,
    RouterState,
    SinkState,
    unresponsive_after,
)
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.timeouts import START_SECONDS, round_trip
from sluicemq.kafka_io import OFFSET_BEGINNING, Kafka, KafkaError, KafkaException, TopicPartition
from sluicemq.kafka_io.batches import Batch, last_per_key, offset_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.reader import LogReader
from sluicemq.kafka_io.writing import Writer

ALIVE, UNRESPONSIVE, STOPPED = "living", "silent", "stopped"
"""The values are part of the HTTP API."""
GONE = "Kafka is unreachable: check the address and that it is running"
"""The value of `trouble` while all brokers are down."""
_END_QUERY_SECONDS = 2.0


@dataclass(frozen=True)
class Seen:
    """A component's latest state record and its age."""

    state: ComponentState
    seconds_ago: float

    @property
    def liveness(self) -> str:
        """`ALIVE`, `UNRESPONSIVE` or `STOPPED`."""
        state = self.state
        if state.is_stopped if isinstance(state, GatewayState) else state.state in ("stopped", "failed"):
            return STOPPED
        return UNRESPONSIVE if self.seconds_ago > unresponsive_after(state) else ALIVE


Workers = list[tuple[IntegrationState, Seen]]
"""The records of one integration, by worker id."""


@dataclass
class StateView:
    """The latest state record of each component; pure except for the clocks.

    Records from the initial load are aged by their timestamp. Later ones are aged from their arrival, so the
    writer's clock skew does not matter.
    """

    clock: Callable[[], float] = time.monotonic
    wall_clock: Callable[[], float] = time.time
    _found: dict[bytes, tuple[ComponentState, float]] = field(default_factory=dict)
    settings: RecordedSettings = field(default_factory=RecordedSettings)
    """The cluster's recorded settings, which share the topic."""
    own_store_id: str | None = None
    """The id of the session store that this process reads; empty if that has none, None if unknown."""
    tenants: TenantRecords = field(default_factory=TenantRecords)
    version: int = cluster_version.VERSION
    """The cluster's."""

    @classmethod
    def of(cls, reports: Iterable[ComponentState]) -> StateView:
        """The view of reports that were read once."""
        view = cls()
        for state in reports:
            view.take(*state_record.encode(state), is_new=False)
        return view

    def take(self, key: bytes | None, value: bytes | None, *, is_new: bool) -> None:
        """Apply a record, skipping it if it is malformed."""
        if key == cluster_version.KEY:
            self.version = cluster_version.decode(value)
            return
        if key and key.startswith(KEY_PREFIX):
            self.settings.take(key, value)
            return
        if key and key.startswith(tenant_record.KEY_PREFIX):
            self.tenants.take(key, value)
            return
        if value is None:
            self._found.pop(key or b"", None)
            return
        try:
            state = state_record.decode(key, value)
        except RecordError:
            return
        age = 0.0 if is_new else max(0.0, self.wall_clock() - state.at_ms / 1000)
        self._found[key or b""] = state, self.clock() - age

    def gateways(self) -> list[tuple[GatewayState, Seen]]:
        """The nodes of all roles, by node id."""
        return sorted(self._of(GatewayState), key=lambda pair: pair[0].node)

    def running_nodes(self) -> list[GatewayState]:
        """Those that still report, by node id."""
        return [state for state, seen in self.gateways() if seen.liveness == ALIVE]

    def routers(self) -> list[tuple[RouterState, Seen]]:
        """All routers, by id. One that ended without a stable id is omitted once another has started."""
        found = self._of(RouterState)
        last_start_ms = max((state.started_at_ms for state, _ in found), default=0)
        return [
            (state, seen)
            for state, seen in found
            if seen.liveness == ALIVE or state.has_stable_id or state.at_ms >= last_start_ms
        ]

    def active_router(self) -> tuple[RouterState, Seen] | None:
        """The active router. A killed one still claims the role for some seconds, with an older generation."""
        claims = [
            (state, seen) for state, seen in self.routers() if state.is_active and seen.liveness == ALIVE
        ]
        return max(claims, key=lambda pair: (pair[0].generation, -pair[1].seconds_ago), default=None)

    def router(self) -> tuple[RouterState, Seen] | None:
        """The active router, else a running one, else the last that reported; None if there is none."""
        return self.active_router() or min(
            self.routers(), key=lambda pair: (pair[1].liveness != ALIVE, pair[1].seconds_ago), default=None
        )

    def sinks(self) -> list[tuple[SinkState, Seen]]:
        """All sinks, by name."""
        return self._of(SinkState)

    def integrations(self) -> dict[str, Workers]:
        """The records of all workers, running or not, by integration."""
        found: dict[str, Workers] = {}
        for state, seen in self._of(IntegrationState):
            found.setdefault(state.name, []).append((state, seen))
        return dict(sorted(found.items()))

    def _of[State: ComponentState](self, kind: type[State]) -> list[tuple[State, Seen]]:
        return [
            (state, Seen(state, max(0.0, self.clock() - at)))
            for _, (state, at) in sorted(self._found.copy().items())
            if isinstance(state, kind)
        ]


class StateReader:
    """Follows `tbmq.sys.state` from the beginning in a thread."""

    def __init__(self, kafka: Kafka, topic: str) -> None:
        """Start reading."""
        self.view = StateView(version=cluster_version.UNNUMBERED)
        self.trouble: str | None = None
        """Why Kafka cannot be read; None while it can."""
        self._writer = Writer(kafka)
        self._topic = topic
        self._loaded = threading.Event()
        self._offsets = Offsets(kafka, committed=False, timeout=_END_QUERY_SECONDS)
        self._first_end: int | None = None
        self._began_at = time.monotonic()
        self._round_trip = round_trip(kafka)
        self._reader = LogReader(
            kafka, "states", self._take, with_ends=True, overrides={"error_cb": self._failed}
        )
        self._reader.start([TopicPartition(topic, 0, OFFSET_BEGINNING)])

    @property
    def is_caught_up(self) -> bool:
        """Whether the end of the topic has been reached once."""
        return self._loaded.is_set()

    def wait(self) -> bool:
        """Wait for the initial load. Return False on timeout."""
        # The deadline runs from startup, so that polling callers do not pile up while Kafka is unavailable.
        deadline = self._began_at + self._round_trip.limit(START_SECONDS)
        return self._loaded.wait(max(0.0, deadline - time.monotonic()))

    def forget(self, key: bytes) -> None:
        """Write a component's tombstone and wait for the acknowledgement.

        Raises:
            KafkaUnavailableError: The write failed.
        """
        try:
            self._writer.write(self._topic, key, None)
        except KafkaException as error:
            raise KafkaUnavailableError(
                f"Cannot delete the state record from Kafka ({error.args[0].str()}): try again."
            ) from error
        self.view.take(key, None, is_new=True)

    def close(self) -> None:
        """Stop reading."""
        self._reader.stop()

    def _take(self, batch: Batch) -> None:
        for record in last_per_key([batch.records]):
            self.view.take(record.key(), record.value(), is_new=self.is_caught_up)
        self.trouble = None if batch.records or batch.ends else self._explain(batch.errors[-1])
        if not self.is_caught_up and (batch.ends or self._has_reached_first_end(batch)):
            self._loaded.set()

    def _has_reached_first_end(self, batch: Batch) -> bool:
        """The consumer reports the end only after an empty fetch, and thousands of edges leave no pause for one."""
        if not batch.records:
            return False
        if self._first_end is None:
            try:
                self._first_end = self._offsets.ends(self._topic, 1)[0]
            except KafkaException:
                return False  # the next batch asks again
        return offset_of(batch.records[-1]) + 1 >= self._first_end

    def _explain(self, error: KafkaError) -> str:
        if error.code() in (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC):
            return f"Kafka has no topic {self._topic}: check --topic-prefix, or run `sluicemq topics create`"
        return f"cannot read {self._topic}: {error.str()}"

    def _failed(self, error: KafkaError) -> None:
        # librdkafka reports errors that concern no partition only here.
        if error.code() == KafkaError._ALL_BROKERS_DOWN:
            self.trouble = GONE
