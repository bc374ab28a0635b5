"""The entry point to cluster monitoring, for the API and `sluicemq status`."""

import threading
import time
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial

from admin.clients.errors import ConflictError, NotFoundError
from admin.clients.outcomes import recorded
from admin.cluster.dead_letters import DeadLetters
from admin.cluster.integrations import current_worker, replaced_workers
from admin.cluster.kafka import KafkaObserver
from admin.cluster.maintenance import drain_node, remove_node
from admin.cluster.nodes import TablePartition, table_version
from admin.cluster.overview import Overview, overview
from admin.cluster.questions import Questions
from admin.cluster.readers import Readers
from admin.cluster.recent import RecentSamples, Sample
from admin.cluster.running_traces import RunningTraces
from admin.cluster.sinks import Sinks, SinkUrls
from admin.cluster.states import ALIVE, GONE, Seen, StateReader, StateView
from admin.cluster.topic_list import TopicList
from admin.errors import KafkaUnavailableError
from admin.traces import Trace
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.state_record import gateway_key, integration_key, router_key, sink_key
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.settings_log import SettingsLog

_SESSION_COUNT_TTL_SECONDS = 5.0
"""How long the session count is cached, so that polling does not load Kafka."""


@dataclass(frozen=True)
class ClusterSettings:
    """How to connect to a cluster."""

    kafka: Kafka
    topic_prefix: str = DEFAULT_PREFIX
    sinks: SinkUrls = field(default_factory=SinkUrls)


class ObservedCluster:
    """A monitored cluster. Methods are blocking and thread-safe; call `close` when done."""

    def __init__(
        self, settings: ClusterSettings, reader: StateReader | None = None, kafka: KafkaObserver | None = None
    ) -> None:
        """Start reading without waiting for Kafka. Tests pass fakes as `reader` and `kafka`."""
        self.names = KafkaTopics(settings.topic_prefix)
        self._bootstrap = settings.kafka
        self._reader = reader or StateReader(settings.kafka, self.names.states)
        self.kafka = kafka or KafkaObserver(settings.kafka)
        self.sinks = Sinks(settings.sinks, self.names)
        self.topics = TopicList(self.kafka, self.names)
        self.readers = Readers(self.kafka, self.names, self._reader.view, self.sinks)
        self.recent = RecentSamples(self._sample)
        self.traces = RunningTraces(partial(Trace, settings.kafka, self.names))
        self.questions = Questions(settings.kafka, self.names, self._reader.view)
        self._counted: tuple[Census | None, str | None] = None, None
        self._counted_until = 0.0
        self._counting = threading.Lock()

    @property
    def states(self) -> StateReader:
        """The components' state records, after the initial load.

        Raises:
            KafkaUnavailableError: The initial load has not completed.
        """
        if not self._reader.wait():
            why = self._reader.trouble or "the state records are still loading: try again"
            raise KafkaUnavailableError(f"Kafka at {self._bootstrap}: {why}.")
        return self._reader

    @property
    def known_states(self) -> StateView:
        """The state records that have been read so far; it does not wait."""
        return self._reader.view

    def dead_letters(self, integration: str) -> DeadLetters:
        """Those of a bridge or webhook."""
        return DeadLetters(self._bootstrap, self.names, integration)

    def overview(self) -> Overview:
        """Return the overview, from the last known states while Kafka is unavailable.

        Raises:
            KafkaUnavailableError: The initial load has not completed.
        """
        states = self.states
        census, why = self._sessions()
        # The session count query is the more recent test of whether Kafka is reachable.
        trouble = states.trouble if states.trouble != GONE else None
        return overview(states.view, census, trouble or why)

    @property
    def node_roles(self) -> dict[str, str]:
        """Each node's role, by node id."""
        return {state.node: state.role for state, _ in self.states.view.gateways()}

    def table(self) -> list[TablePartition]:
        """Return the route table's position in each partition of the subscription log.

        Raises:
            KafkaUnavailableError: Kafka is unavailable.
        """
        versions = table_version(self.states.view)
        topic = self.names.subscriptions
        ends = self.kafka.ends((topic, number) for number in range(len(versions)))
        return [
            TablePartition(number, version, ends.get((topic, number)))
            for number, version in enumerate(versions)
        ]

    @property
    def share_strategies(self) -> dict[str, str]:
        """The running gateways' strategy for each share group; the empty name holds the default."""
        found: dict[str, str] = {}
        for state in self.states.view.running_nodes():
            found |= state.share_strategies
        return found

    def settings_log(self) -> SettingsLog:
        """A new one, for one thread."""
        return SettingsLog(self._bootstrap, self.names)

    def forget_node(self, node: str) -> None:
        """Remove a node from the list. The caller has checked that it is not running."""
        self._forget("node", node, gateway_key(node))

    def drain(self, node: str, rate: float | None) -> None:
        """Start, change or cancel the draining of a node."""
        drain_node(self._bootstrap, self.names, self.states.view, node, rate)

    def remove_node(self, node: str) -> list[str]:
        """Delete a stopped node's topics and records."""
        return remove_node(self._bootstrap, self.names, self.states.view, node)

    def forget_sink(self, name: str) -> None:
        """Remove a retired sink from the list, and with it its warning.

        Raises:
            NotFoundError: No such sink has reported.
            ConflictError: It is running.
        """
        _require_retired("sink", name, {state.name: seen for state, seen in self.states.view.sinks()})
        self._forget("sink", name, sink_key(name))

    def forget_router(self, router_id: str) -> None:
        """Remove a retired router from the list; the errors are those of `forget_sink`."""
        known = {state.router_id: seen for state, seen in self.states.view.routers()}
        _require_retired("router", router_id, known)
        self._forget("router", router_id, router_key(router_id))

    def forget_integration(self, name: str) -> None:
        """Remove a retired integration from the list, but not its session; the errors are those of `forget_sink`."""
        known = self.states.view.integrations()
        _require_retired(
            "integration", name, {integration: current_worker(known[integration])[1] for integration in known}
        )
        self._forget("integration", name, *(integration_key(name, state.worker) for state, _ in known[name]))

    def close(self) -> None:
        """Disconnect from Kafka and the databases."""
        self.recent.stop()
        self.traces.close()
        self._reader.close()
        self.kafka.close()
        self.sinks.close()

    def _forget(self, kind: str, name: str, *keys: bytes) -> None:
        with recorded(f"Removed the {kind} {name} from the list", name=name):
            for key in keys:
                self._reader.forget(key)

    def _sample(self) -> Sample:
        """Runs in the background, so no request waits for the store, or for the removal of old records."""
        view = self._reader.view
        sample = Sample.of(self.overview(), view)
        view.own_store_id = self.sinks.store_id()
        with suppress(KafkaUnavailableError):  # the next sample tries again
            for key in replaced_workers(view):
                self._reader.forget(key)
        return sample

    def _sessions(self) -> tuple[Census | None, str | None]:
        """Return the session count, or None and the error. While one thread renews it, others get the last one."""
        if self._counted_until and self._counting.locked():
            return self._counted
        with self._counting:
            if time.monotonic() >= self._counted_until:
                try:
                    self._counted = self.readers.census(), None
                except KafkaUnavailableError as error:
                    self._counted = None, str(error).rstrip(".")
                self._counted_until = time.monotonic() + _SESSION_COUNT_TTL_SECONDS
            return self._counted


def _require_retired(kind: str, name: str, known: Mapping[str, Seen]) -> None:
    if name not in known:
        raise NotFoundError(f"there is no {kind} {name!r}; known {kind}s: {', '.join(known) or 'none'}")
    if known[name].liveness == ALIVE:
        raise ConflictError(f"{name} is running: stop it first")


def open_cluster(settings: ClusterSettings) -> closing[ObservedCluster]:
    """Open a cluster and close it on exit."""
    return closing(ObservedCluster(settings))
