"""A cluster with fake Kafka and fake components."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

from admin.clients.errors import ClusterTimeoutError
from admin.cluster.cluster import ClusterSettings, ObservedCluster
from admin.cluster.dead_letters import DeadLetter, DeadLetters
from admin.cluster.kafka import Group, KafkaObserver
from admin.cluster.sinks import SinkUrls
from admin.cluster.states import StateView
from admin.errors import KafkaUnavailableError
from admin.kafka_topics import TopicAdministration
from sluicemq.contracts import state_record
from sluicemq.contracts.dead_letter import Document
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.state_record import (
    GatewayState,
    IntegrationState,
    Latency,
    Rates,
    RouterSeen,
    RouterState,
    SinkState,
    SpoolState,
)
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_io.offsets import Partition
from tests.sluicemq.clock import Clock

NOW = Clock.now
GATEWAY = GatewayState(
    "gw1", round(1000 * NOW), 5.0, "b1", 1, "0.1", listeners={"tcp": "127.0.0.1:1883"}, connections=2,
    subscriptions=3, messages=Rates(10.0, 20.0, 0.5),
    router=RouterSeen(4, (7, 9), Latency(1.0, 2.0, 3.0, 4), 0, 5, (95, 100)), counters={"publishes": 5},
)  # fmt: skip
EDGE = replace(
    GATEWAY,
    node="edge1",
    role="edge",
    coordinator="co1",
    router=RouterSeen(),
    spool=SpoolState(1200, 3 << 20, 1 << 30, 120.0),
)
COORDINATOR = GatewayState("co1", round(1000 * NOW), 5.0, "b3", 1, router=GATEWAY.router, role="coordinator")
ROUTER = RouterState(round(1000 * NOW), 5.0, "b2", 1, "running", generation=4, routed=(90, 90))
ACTIVE = replace(ROUTER, router_id="east", has_stable_id=True)
STANDBY = replace(ACTIVE, router_id="west", state="standby", is_active=False, generation=5)
SINK = SinkState("sluicemq-sink", round(1000 * NOW), 5.0, 1, "running")
WEBHOOK = IntegrationState(
    "alarms", "h1", "webhook", round(1000 * NOW), 5.0, 1, "running", target="https://alarms.example.com", backlog=1200,
    forwarded=70, dead_letters=2, dropped=3, last_error="HTTP 503 <b>[red]busy", last_error_at_ms=round(1000 * NOW),
)  # fmt: skip


class FakeStates:
    """State records that the test supplies."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.view = StateView(self.clock, self.clock)
        self.trouble: str | None = None
        self.is_read = True
        self.forgotten: list[bytes] = []

    def say(self, *states: GatewayState | RouterState) -> None:
        """Report component states."""
        for state in states:
            self.view.take(*state_record.encode(state), is_new=True)

    def wait(self) -> bool:
        return self.is_read

    def forget(self, key: bytes) -> None:
        self.forgotten.append(key)
        self.view.take(key, None, is_new=True)

    def close(self) -> None:
        pass


@dataclass
class FakeKafka(KafkaObserver):
    """Fake Kafka topics and groups."""

    bootstrap: str = "fake:1"
    there: dict[str, KafkaTopic] = field(default_factory=dict)
    bounds_of: dict[Partition, tuple[int, int]] = field(default_factory=dict)
    known_groups: dict[str, Group] = field(default_factory=dict)
    is_gone: bool = False

    def add(self, *topics: KafkaTopic) -> None:
        """Add topics."""
        self.there |= {topic.name: topic for topic in topics}

    @contextmanager
    def topics(self) -> Iterator[TopicAdministration]:
        self._check()
        yield cast(TopicAdministration, FakeAdministration(self.there))

    def partitions(self, prefix: str = "") -> dict[str, list[dict[str, Any]]]:
        self._check()
        return {
            name: [{"partition_index": number, "replica_nodes": [1, 2]} for number in range(topic.partitions)]
            for name, topic in self.there.items()
            if name.startswith(prefix)
        }

    def configs(self, names: Collection[str]) -> dict[str, dict[str, str]]:
        self._check()
        return {name: dict(self.there[name].config) for name in names}

    def sizes(self, partitions: Mapping[str, Iterable[int]]) -> dict[str, int]:
        return {name: 100 * len(list(numbers)) for name, numbers in partitions.items()}

    def bounds(self, places: Iterable[Partition]) -> dict[Partition, tuple[int, int]]:
        return {place: self.bounds_of.get(place, (0, 0)) for place in places}

    def ends(self, places: Iterable[Partition]) -> dict[Partition, int]:
        self._check()
        return {place: self.bounds_of.get(place, (0, 0))[1] for place in places}

    def group_names(self) -> list[str]:
        self._check()
        return sorted(self.known_groups)

    def groups(self, names: Collection[str]) -> list[Group]:
        self._check()
        return [self.known_groups[name] for name in names if name in self.known_groups]

    def _check(self) -> None:
        if self.is_gone:
            raise KafkaUnavailableError("No Kafka answers at fake:1: check the address and that it runs.")


class FakeAdministration:
    """Creates and deletes topics in a dictionary."""

    def __init__(self, there: dict[str, KafkaTopic]) -> None:
        self._there = there
        self.admin = SimpleNamespace(connection="fake:1")

    def existing(self, names: Iterable[str] | None = None, prefix: str = "") -> list[KafkaTopic]:
        wanted = set(self._there if names is None else names)
        return [
            self._there[name] for name in sorted(self._there) if name.startswith(prefix) and name in wanted
        ]

    def create(self, topics: Sequence[KafkaTopic], replication_factor: int = -1) -> list[str]:
        assert replication_factor == -1
        missing = [topic for topic in topics if topic.name not in self._there]
        self._there |= {topic.name: topic for topic in missing}
        return [topic.name for topic in missing]

    def remove(self, name: str) -> bool:
        return self._there.pop(name, None) is not None


class FakeDeadLetters(DeadLetters):
    """Sixty of them; `resent` has the ids that were appended to the queue."""

    def __init__(self, name, resent):
        self._name, self._kafka, self._resent = name, "fake:1", resent

    def offsets(self):
        return range(60)

    def _read(self, start, stop, _end):
        for at in range(start, stop):
            yield DeadLetter(
                at, 1, Document(f"id{at}", 1, f"a/<i>{at}", 1, False, f"<b>{at}", error="answered <u>400")
            )

    def _append(self, _writer, batch):
        self._resent += [record.id for record in batch]


def _unanswered(who, *_):
    raise ClusterTimeoutError(f"{who} has not answered")


class FakeParts:
    """The observed cluster and its fakes."""

    def __init__(self, sinks: SinkUrls | None = None) -> None:
        self.names = KafkaTopics()
        self.states = FakeStates()
        self.kafka = FakeKafka()
        topics = (*self.names.shared(publish_partitions=2), *self.names.of_node("gw1"))
        self.kafka.add(*map(TopicOverrides().apply, topics))
        self.cluster = ObservedCluster(
            ClusterSettings("fake:1", sinks=sinks or SinkUrls()), self.states, self.kafka
        )
        self.cluster.questions._ask = _unanswered
        self.resent = []
        self.cluster.dead_letters = lambda name: FakeDeadLetters(name, self.resent)

    def other(self, node: str, **changes: Any) -> GatewayState:
        """Another gateway."""
        return replace(GATEWAY, node=node, **changes)
