"""Compares the topics of a cluster with what SluiceMQ needs. No I/O."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sluicemq.contracts.kafka_topics import (
    COMPRESSION,
    MARKER_TOPICS,
    MIN_IN_SYNC,
    SAFE_IN_SYNC,
    SAFE_REPLICATION,
    UNCLEAN_ELECTION,
    KafkaTopic,
    KafkaTopics,
)
from sluicemq.contracts.record_sizes import (
    RECORD_LIMIT,
    packet_limit,
    required_record_bytes,
    sized_for,
)
from sluicemq.contracts.syncing import FLUSH, SYNCED, VOLATILE
from sluicemq.contracts.topic_overrides import RETENTION, SEGMENT_AGE, TopicOverrides
from sluicemq.formats.errors import ContractError
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
lazy from admin.kafka_topics import Difference, compare

if TYPE_CHECKING:  # a dataclass would resolve a lazy import, and load a Kafka client
    from sluicemq.kafka_io.admin.topic_admin import TopicState

DEFAULT_PARTITIONS = 4
"""Partitions of `tbmq.msg.all` in a new cluster."""
REPLICATION = "replication factor"
ADVISORY = frozenset(
    {"segment.bytes", SEGMENT_AGE, REPLICATION, MIN_IN_SYNC, UNCLEAN_ELECTION, COMPRESSION, FLUSH}
)


def is_advisory(difference: Difference) -> bool:
    """Whether a cluster still runs with it, though it starts more slowly or tolerates fewer failures."""
    return difference.setting in ADVISORY or is_marker_retention(difference.topic, difference.setting)


def is_marker_retention(topic: str, setting: str) -> bool:
    """Whether a setting only decides how many transaction markers a load has to read."""
    return setting == "delete.retention.ms" and topic.partition(".")[2] in MARKER_TOPICS


def shared_topics(
    names: KafkaTopics,
    found: Mapping[str, TopicState],
    partitions: int = DEFAULT_PARTITIONS,
    client_partitions: int | None = None,
) -> list[KafkaTopic]:
    """The shared topics, with the partition counts that the cluster already uses.

    Args:
        names: The cluster's topic names.
        found: The topics that exist.
        partitions: Of `tbmq.msg.all`, if it does not exist.
        client_partitions: Of the session topics and `tbmq.msg.persisted`, if they do not exist; None for the default.
    """
    deciding = {
        "publish_partitions": names.publishes,
        "subscription_partitions": names.subscriptions,
        "session_partitions": names.session_requests,
        "persisted_partitions": names.persisted,
        "share_partitions": names.shares,
        "retained_partitions": names.retained,
        "delayed_partitions": names.delayed,
    }
    counts = {argument: found[name].partitions for argument, name in deciding.items() if name in found}
    new = {"publish_partitions": partitions}
    if client_partitions:
        new |= dict.fromkeys(("session_partitions", "persisted_partitions"), client_partitions)
    return names.shared(**new | counts)


@dataclass(frozen=True)
class TopicAudit:
    """All topics under a prefix, and what the operator asks of them."""

    names: KafkaTopics
    found: Mapping[str, TopicState]
    overrides: TopicOverrides
    replication_factor: int | None = None
    """None: that of `tbmq.msg.all`."""
    max_packet_size: int = MAX_PACKET_BYTES

    @property
    def packet_bytes(self) -> int:
        """The packet limit that every topic must allow. It is never lowered: stored messages may need it."""
        publishes = self.found.get(self.names.publishes)
        current = int(publishes.effective.get(RECORD_LIMIT, 0)) if publishes else 0
        return max(self.max_packet_size, packet_limit(current))

    @property
    def replication(self) -> int:
        """The number of replicas that every partition needs."""
        publishes = self.found.get(self.names.publishes)
        return self.replication_factor or (publishes.replication if publishes else 1)

    def differences(self, required: Iterable[KafkaTopic]) -> list[Difference]:
        """What is wrong with the required topics and with all others that exist."""
        wanted = {name: self._expected(state) for name, state in self.found.items()}
        wanted |= {topic.name: topic for topic in required}
        return [difference for name in sorted(wanted) for difference in self._compare(wanted[name])]

    def _expected(self, state: TopicState) -> KafkaTopic:
        """The specification of a topic that was created at run time."""
        if state.name == self.names.hooked:
            return self.names.of_hooked(state.partitions)
        try:
            for topic in self.names.of_edge(state.name.rpartition(".")[2]):
                if topic.name == state.name:
                    return topic
        except ContractError:
            pass  # The name does not end in a node id.
        # The operator chooses the settings of APPLICATION topics, apart from a minimum record size.
        chosen = () if RETENTION in self.overrides.of(state.name) else (RETENTION, SEGMENT_AGE)
        config = {name: value for name, value in state.config.items() if name in ("cleanup.policy", *chosen)}
        required = required_record_bytes(state.name, self.packet_bytes)
        is_small = int(state.effective.get(RECORD_LIMIT, 0)) < required
        if is_small and state.name.startswith(self.names.application_prefix):
            config[RECORD_LIMIT] = str(required)
        return KafkaTopic(state.name, state.partitions, config)

    def _compare(self, wanted: KafkaTopic) -> Iterator[Difference]:
        state = self.found.get(wanted.name)
        if state is None:
            yield from compare(wanted, None)
            return
        if state.replication < self.replication:
            yield Difference(state.name, REPLICATION, str(self.replication), str(state.replication))
        wanted = sized_for(wanted, self.packet_bytes)
        wanted = self.overrides.apply(replace(wanted, config=self._corrections(state) | wanted.config))
        for difference in compare(wanted, state.topic):
            if difference.setting in state.effective.keys() - state.config.keys():
                yield replace(difference, found=f"{state.effective[difference.setting]} (cluster default)")
            else:
                yield difference

    def _corrections(self, state: TopicState) -> dict[str, str]:
        """Settings that are normally left to the cluster, but whose value on this topic is unsafe."""
        safe = {"cleanup.policy": "delete", UNCLEAN_ELECTION: "false"}
        needed = {name: value for name, value in safe.items() if state.effective.get(name, value) != value}
        replicas = max(state.replication, self.replication)
        in_sync = int(state.effective.get(MIN_IN_SYNC, SAFE_IN_SYNC))
        # With fewer, one lost disk loses acknowledged records; with all, one stopped broker blocks writes.
        if replicas >= SAFE_REPLICATION and not SAFE_IN_SYNC <= in_sync < replicas:
            needed[MIN_IN_SYNC] = str(SAFE_IN_SYNC if in_sync < SAFE_IN_SYNC else replicas - 1)
        if replicas == 1 and state.effective.get(FLUSH, SYNCED) not in (SYNCED, VOLATILE):
            needed[FLUSH] = SYNCED
        return needed

    def warnings(self, brokers: int, auto_creates: bool) -> Iterator[str]:
        """Risks that come from the cluster as a whole, each with its remedy."""
        if auto_creates:
            yield (
                "auto.create.topics.enable is true, so a write to a deleted topic recreates it with the cluster's"
                " default settings and replication: set it to false on the brokers."
            )
        if self.names.publishes in self.found and self.replication < SAFE_REPLICATION <= brokers:
            yield (
                f"The replication factor is {self.replication} on {brokers} brokers, so one failed broker can stop"
                f" all clients or lose messages: run `sluicemq topics repair --replication-factor {SAFE_REPLICATION}`."
            )
