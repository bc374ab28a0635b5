"""Read-only queries for partitions, disk usage and consumer groups, for the status command and the console."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.kafka_io.admin.topic_admin import TopicAdmin, UnsupportedRequestError
from sluicemq.kafka_io.offsets import Partition

RETRY_SECONDS = 15.0
"""Outlasts the election after a broker is lost, but is short enough for interactive use."""


@dataclass(frozen=True)
class Group:
    """A consumer group."""

    name: str
    state: str
    members: list[str]
    """Client ids."""
    offsets: Mapping[Partition, tuple[int, str]]
    """Committed offsets with their metadata."""


@dataclass(frozen=True)
class LogDirectory:
    """One folder of one broker."""

    broker: int
    path: str
    free_bytes: int | None
    total_bytes: int | None
    """The size of its file system; None if the broker does not tell."""
    sizes: Mapping[Partition, int]


class Inspector(TopicAdmin):
    """Retries on another broker when one fails. Every method may raise KafkaIOError."""

    def partitions(self) -> dict[str, list[dict[str, Any]]]:
        """The partition metadata of every topic."""
        found = self._call(lambda client: client.describe_topics(), RETRY_SECONDS)
        return {topic["name"]: topic["partitions"] for topic in found}

    def sizes(self, partitions: Mapping[str, Iterable[int]]) -> dict[str, int]:
        """By topic, the bytes of one replica. A topic is left out if the cluster does not tell."""
        wanted = {name: list(numbers) for name, numbers in partitions.items()}
        largest: dict[str, dict[int, int]] = {name: {} for name in wanted}
        for folder in self.log_directories(wanted) if wanted else ():
            for (topic, number), size in folder.sizes.items():
                sizes = largest.get(topic, {})  # Kafka 3.3 also lists topics that were not asked for
                sizes[number] = max(size, sizes.get(number, 0))
        return {name: sum(sizes.values()) for name, sizes in largest.items() if sizes}

    def log_directories(self, partitions: Mapping[str, list[int]] | None = None) -> list[LogDirectory]:
        """Those of the running brokers, with these partitions or all. Empty if the cluster does not tell."""
        try:
            brokers = self._call(lambda client: client.describe_log_dirs(partitions), RETRY_SECONDS)
        except UnsupportedRequestError, KafkaAccessError:
            return []
        found = []
        for broker in brokers:
            for folder in broker["log_dirs"]:
                sizes = {
                    (topic["name"], partition["partition_index"]): partition["partition_size"]
                    for topic in folder["topics"]
                    for partition in topic["partitions"]
                }
                is_known = folder.get("total_bytes", -1) > 0
                free = folder["usable_bytes"] if is_known else None
                total = folder["total_bytes"] if is_known else None
                found.append(LogDirectory(broker["broker"], folder["log_dir"], free, total, sizes))
        return found

    def group_names(self) -> list[str]:
        """All consumer groups, sorted."""
        return sorted(
            group["group_id"] for group in self._call(lambda client: client.list_groups(), RETRY_SECONDS)
        )

    def groups(self, names: Collection[str]) -> list[Group]:
        """These consumer groups."""
        if not names:
            return []
        described, offsets = self._call(
            lambda client: (client.describe_groups(list(names)), client.list_group_offsets(list(names))),
            RETRY_SECONDS,
        )
        return [
            Group(
                name,
                str(described[name]["group_state"]),
                sorted(str(member["client_id"]) for member in described[name]["members"]),
                {
                    # confluent-kafka commits metadata with the terminator of its C string.
                    (partition.topic, partition.partition): (
                        committed.offset,
                        (committed.metadata or "").rstrip("\0"),
                    )
                    for partition, committed in offsets.get(name, {}).items()
                    if committed.offset >= 0
                },
            )
            for name in names
            if name in described
        ]
