"""What the steps of an upgrade work on."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader

type Progress = Callable[[str], None]
"""Shows a line, such as `partition 2 of 4: 1,200 records`."""


@dataclass(frozen=True)
class Stores:
    """The URLs of the stores to convert; None for one that was not given."""

    prefix: str
    """The topic prefix, which also separates clusters in a session store."""
    sessions: str | None = None
    identity: str | None = None
    messages: str | None = None
    statistics: str | None = None


@dataclass(frozen=True)
class Cluster:
    """A cluster in which nothing runs but spooling edges, which write only to their uplinks."""

    kafka: Kafka
    topics: KafkaTopics
    stores: Stores
    """They are converted already."""
    router_checkpoint: Path | None = None
    """The `--checkpoint` folder of a router of release 9f661f1."""
    overrides: TopicOverrides | None = None
    """For new topics; None for those of `SLUICEMQ_TOPIC_CONFIG`."""

    def read_states(self) -> dict[bytes, bytes]:
        """The values that `tbmq.sys.state` has now, by key."""
        topic = self.topics.states
        records = RangeReader(self.kafka).latest(topic, 0, 0, Offsets(self.kafka).end(topic))
        return {record.key() or b"": value for record in records if (value := record.value()) is not None}
