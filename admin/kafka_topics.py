"""Creates and checks the Kafka topics specified in sluicemq.contracts.kafka_topics."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace

from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from sluicemq.contracts.kafka_topics import (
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
    sized_for,
)
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.topics import configured_overrides, create_topics
lazy from sluicemq.kafka_io.admin.topic_admin import TopicAdmin, TopicState

SECONDS_TO_ANSWER = 15
"""How long to try to reach Kafka."""
AUTOMATIC = -1
"""As a replication factor: that of `tbmq.msg.all`, or the safest that the cluster allows if it does not exist yet."""


@dataclass(frozen=True)
class Difference:
    """One way in which a topic differs from its specification."""

    topic: str
    setting: str
    """`topic` (it is missing), `partitions`, `replication factor`, or the name of a topic setting."""
    wanted: str
    found: str


class TopicAdministration:
    """Topic operations on one Kafka admin connection."""

    def __init__(self, admin: TopicAdmin, overrides: TopicOverrides) -> None:
        self.admin = admin
        self.overrides = overrides

    @admin_errors()
    def states(self, names: KafkaTopics) -> dict[str, TopicState]:
        """All topics under the prefix.

        Raises:
            AdminError: Their settings cannot be read.
        """
        found = self.admin.describe(self.admin.names(f"{names.prefix}."))
        for state in found.values():
            if not state.effective:
                raise AdminError(
                    f"Cannot read the settings of {state.name}: grant this user DescribeConfigs on it."
                )
        return found

    @admin_errors()
    def existing(self, names: Iterable[str] | None = None, prefix: str = "") -> list[KafkaTopic]:
        """Return the existing topics, sorted by name, with their topic-level settings.

        Args:
            names: Only these topics; missing ones are skipped.
            prefix: Only topics whose names start with this.
        """
        found = self.admin.describe(self.admin.names(prefix) if names is None else set(names))
        return [state.topic for state in found.values() if state.name.startswith(prefix)]

    @admin_errors()
    def create(
        self,
        topics: Sequence[KafkaTopic],
        replication_factor: int = AUTOMATIC,
        packet_bytes: int = MAX_PACKET_BYTES,
    ) -> list[str]:
        """Create the missing topics of one prefix, and wait until they can be used. Return their names.

        They allow packets of `packet_bytes`, or larger ones if `tbmq.msg.all` does.
        """
        present = set(self.admin.names())
        missing = [topic for topic in topics if topic.name not in present]
        if not missing:
            return []
        names = [topic.name for topic in missing]
        publishes = KafkaTopics(names[0].partition(".")[0]).publishes
        for state in self.admin.describe(present & {publishes}).values():
            packet_bytes = max(packet_bytes, packet_limit(int(state.effective.get(RECORD_LIMIT, 0))))
        missing = [sized_for(topic, packet_bytes) for topic in missing]
        replication = None
        if replication_factor != AUTOMATIC or publishes not in present:
            replication, config = self._durability(names[0], replication_factor)
            missing = [replace(topic, config=config | topic.config) for topic in missing]
        create_topics(self.admin.connection, missing, replication, overrides=self.overrides)
        self.admin.await_leaders(names)
        return names

    def _durability(self, name: str, replication: int) -> tuple[int, dict[str, str]]:
        """The replication factor of a new topic, and the settings for which the cluster's default is unsafe."""
        defaults = self.admin.validate(name)
        default, settings = defaults or (AUTOMATIC, {})
        # If Kafka rejects its own default, brokers are missing: let the creation fail rather than settle for less.
        if replication == AUTOMATIC and defaults:
            # Ask the controller instead of counting brokers: it also knows those that are down at the moment.
            higher = range(SAFE_REPLICATION, max(default, 1), -1)
            replication = next((count for count in higher if self.admin.validate(name, count)), default)
        config = {UNCLEAN_ELECTION: "false"} if settings.get(UNCLEAN_ELECTION) == "true" else {}
        if replication >= SAFE_REPLICATION and int(settings.get(MIN_IN_SYNC, 1)) < SAFE_IN_SYNC:
            config[MIN_IN_SYNC] = str(SAFE_IN_SYNC)
        return replication, config

    @admin_errors()
    def remove(self, name: str) -> bool:
        """Delete a topic; False if there is none."""
        return bool(self.admin.delete([name]))

    def differences(self, topics: Sequence[KafkaTopic]) -> list[Difference]:
        """Compare the existing topics with their specifications."""
        existing = {topic.name: topic for topic in self.existing(topic.name for topic in topics)}
        wanted = map(self.overrides.apply, topics)
        return [difference for topic in wanted for difference in compare(topic, existing.get(topic.name))]


def compare(wanted: KafkaTopic, found: KafkaTopic | None) -> Iterator[Difference]:
    """Yield a topic's differences from its specification; `found` is None if it is missing."""
    if found is None:
        yield Difference(wanted.name, "topic", "exists", "missing")
        return
    if found.partitions != wanted.partitions:
        yield Difference(wanted.name, "partitions", str(wanted.partitions), str(found.partitions))
    for setting, value in wanted.config.items():
        if found.config.get(setting) != value:
            # A matching cluster default is not enough, because defaults can change. The settings that routing
            # relies on must be set on the topic.
            yield Difference(wanted.name, setting, value, found.config.get(setting, "the cluster's default"))


@contextmanager
def topic_administration(
    kafka: Kafka, overrides: TopicOverrides | None = None, seconds: float = SECONDS_TO_ANSWER
) -> Iterator[TopicAdministration]:
    """Connect within `seconds`, and close after the block; `overrides` defaults to `SLUICEMQ_TOPIC_CONFIG`.

    Raises:
        KafkaUnavailableError: Kafka is or becomes unreachable.
        AdminError: Kafka rejected a request.
    """
    with admin_errors(), closing(TopicAdmin(kafka, seconds)) as admin:
        yield TopicAdministration(admin, overrides or configured_overrides())
