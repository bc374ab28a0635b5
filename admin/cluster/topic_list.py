"""A cluster's Kafka topics, compared with their expected configuration."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from admin.cluster.kafka import KafkaObserver
from admin.kafka_topics import compare
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.record_sizes import (
    RECORD_LIMIT,
    packet_limit,
    sized_for,
)
from sluicemq.contracts.state_record import EDGE
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.kafka_io.topics import configured_overrides


@dataclass(frozen=True)
class TopicDifference:
    """A difference from a topic's expected configuration."""

    setting: str
    """`topic` (it is missing), `partitions`, or the name of a topic setting."""
    wanted: str
    found: str


@dataclass(frozen=True)
class TopicInfo:
    """A Kafka topic."""

    name: str
    role: str
    """Such as `publishes`, `subscriptions`, `node` or `application`; `other` if unrecognized."""
    partitions: int
    """0 if the topic is missing."""
    replicas: int
    size_bytes: int | None
    """The size of one replica; null if the cluster does not tell."""
    records: int
    """End minus start offsets; an upper bound for compacted or transactional topics."""
    retention_ms: int | None
    """Null means the broker's default, or unlimited for a compacted topic."""
    is_compacted: bool
    config: dict[str, str]
    """Topic-level overrides."""
    differences: list[TopicDifference]


class TopicList:
    """Lists Kafka topics. Queries can raise `KafkaUnavailableError`."""

    def __init__(self, kafka: KafkaObserver, names: KafkaTopics) -> None:
        self._kafka = kafka
        self._names = names

    def names(self, nodes: Mapping[str, str], search: str = "") -> list[str]:
        """The sorted names of all existing and expected topics.

        Args:
            nodes: The role of each node whose own topics must exist.
            search: A case-insensitive substring to filter by.
        """
        present = self._kafka.partitions(f"{self._names.prefix}.").keys()
        found = present | self._wanted({}, nodes).keys()
        return sorted(name for name in found if search.casefold() in name.casefold())

    def describe(self, names: Collection[str], nodes: Mapping[str, str]) -> list[TopicInfo]:
        """Describe topics in the given order."""
        present = self._kafka.partitions(f"{self._names.prefix}.")
        there = [name for name in names if name in present]
        publishes = self._names.publishes
        configs = self._kafka.configs(sorted(present.keys() & {*there, publishes}))
        packet_bytes = packet_limit(_number(configs.get(publishes, {}).get(RECORD_LIMIT)) or 0)
        wanted = self._wanted({name: len(found) for name, found in present.items()}, nodes, packet_bytes)
        numbers = {name: [partition["partition_index"] for partition in present[name]] for name in there}
        sizes = self._kafka.sizes(numbers)
        bounds = self._kafka.bounds((name, number) for name in there for number in numbers[name])
        described = []
        for name in names:
            partitions = present.get(name, [])
            found = KafkaTopic(name, len(partitions), configs.get(name, {})) if partitions else None
            described.append(
                TopicInfo(
                    name=name,
                    role=self.role(name),
                    partitions=len(partitions),
                    replicas=max((len(partition["replica_nodes"]) for partition in partitions), default=0),
                    size_bytes=sizes.get(name) if partitions else 0,
                    records=sum(end - first for (topic, _), (first, end) in bounds.items() if topic == name),
                    retention_ms=_number(configs.get(name, {}).get("retention.ms")),
                    is_compacted="compact" in configs.get(name, {}).get("cleanup.policy", ""),
                    config=configs.get(name, {}),
                    differences=_differences(wanted.get(name), found),
                )
            )
        return described

    def role(self, name: str) -> str:
        """Classify a topic by its name."""
        names = self._names
        roles = {
            names.publishes: "publishes",
            names.subscriptions: "subscriptions",
            names.persisted: "persisted",
            names.retained: "retained",
            names.shares: "shares",
            names.share_states: "share_states",
            names.delayed: "delayed",
            names.sessions: "sessions",
            names.session_requests: "session_requests",
            names.removed_applications: "removed_applications",
            names.historical: "historical",
            names.states: "states",
            names.command_answers: "command_answers",
            names.inbox: "inbox",
            names.hooked: "hooked",
            names.edges: "edges",
            names.attachments: "attachments",
            names.positions: "positions",
        }
        if name in roles:
            return roles[name]
        if name.startswith(names.application_share_prefix):
            return "application_share"
        if name.startswith(names.application_prefix):
            return "application"
        of_nodes = tuple(topic.name.removesuffix("n") for topic in names.of_edge("n"))
        return "node" if name.startswith(of_nodes) else "other"

    def _wanted(
        self, present: Mapping[str, int], nodes: Mapping[str, str], packet_bytes: int = MAX_PACKET_BYTES
    ) -> dict[str, KafkaTopic]:
        """The expected topics. Existing partition counts are accepted, but co-partitioned topics must agree."""
        names = self._names
        counts = [
            present.get(name) or default
            for name, default in (
                (names.publishes, 4),
                (names.subscriptions, 2),
                (names.session_requests, 4),
                (names.persisted, 4),
                (names.shares, 4),
                (names.retained, 4),
            )
        ]
        found = names.shared(*counts)
        if names.hooked in present:
            found.append(names.of_hooked(present[names.hooked]))
        for node, role in nodes.items():
            found += names.of_edge(node) if role == EDGE else names.of_node(node)
        found = [sized_for(topic, packet_bytes) for topic in found]
        return {topic.name: topic for topic in map(configured_overrides().apply, found)}


def _differences(wanted: KafkaTopic | None, found: KafkaTopic | None) -> list[TopicDifference]:
    if wanted is None:
        return []
    return [
        TopicDifference(difference.setting, difference.wanted, difference.found)
        for difference in compare(wanted, found)
    ]


def _number(text: str | None) -> int | None:
    try:
        return None if text is None else int(text)
    except ValueError:
        return None
