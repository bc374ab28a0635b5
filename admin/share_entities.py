"""Keeps the shared-subscription topics of APPLICATIONs consistent between Kafka and the identity database.

An existing Kafka topic is authoritative: it is in use, and its partition count cannot shrink. The database records
which topics should exist, and the filter behind each hashed topic name.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from admin.errors import AdminError, reported_as
from admin.kafka_topics import AUTOMATIC, TopicAdministration
from sluicemq.contracts.application_shares import filter_of
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics, parse_topic_properties
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats.errors import ContractError
from sluicemq.formats.topics import canonical_filter, validate_filter
from sluicemq.identity.changes import record_change
lazy from admin.cluster.downlinks import paused_if_allowed
lazy from admin.kafka_errors import admin_errors
lazy from sluicemq.identity.errors import EntryNotFoundError
lazy from sluicemq.identity.shared_subscriptions import SharedSubscription

if TYPE_CHECKING:  # a dataclass would resolve a lazy import, and load the SQL libraries
    from sluicemq.identity.shared_subscriptions import SharedSubscriptions


@dataclass(frozen=True)
class ShareEntity:
    """A shared-subscription topic in Kafka, the database or both."""

    topic: str
    """The Kafka topic's name."""
    filter: str | None
    """None if the topic name is a hash and the database does not have the filter."""
    in_kafka: int | None
    """Partition count in Kafka; None if the topic is missing."""
    in_database: int | None
    """Partition count in the database; None if the filter is missing."""

    @property
    def partitions(self) -> int:
        """The actual partition count, or else the intended one."""
        return self.in_kafka or self.in_database or 0

    @property
    def difference(self) -> str:
        """A description of the mismatch between Kafka and the database; empty if there is none."""
        if self.in_kafka is None:
            return "no Kafka topic"
        if self.in_database is None:
            return "not in the database"
        return "" if self.in_kafka == self.in_database else f"{self.in_database} partitions in the database"


def compare(
    names: KafkaTopics, topics: Iterable[KafkaTopic], stored: Iterable[SharedSubscription]
) -> list[ShareEntity]:
    """Merge the topics in Kafka with those in the database, sorted by topic name.

    Args:
        names: The cluster's topic names.
        topics: The Kafka topics whose names start with `application_share_prefix`.
        stored: The database's records.
    """
    start = names.application_share_prefix
    in_kafka = {topic.name: topic.partitions for topic in topics}
    in_database = {names.application_share(subscription.filter): subscription for subscription in stored}
    found = []
    for topic in sorted(in_kafka.keys() | in_database.keys()):
        entity = in_database.get(topic)
        filter = entity.filter if entity else filter_of(topic.removeprefix(start))
        found.append(ShareEntity(topic, filter, in_kafka.get(topic), entity.partitions if entity else None))
    return found


DEFAULT_PARTITIONS = 4


def entity_topic(
    names: KafkaTopics, filter: str, partitions: int = DEFAULT_PARTITIONS, properties: str = ""
) -> KafkaTopic:
    """The specification of a filter's Kafka topic; `properties` is `name:value;name:value`.

    Raises:
        AdminError: The filter or a property is invalid.
    """
    if is_group(canonical_filter(filter)):
        raise AdminError(f"{filter} includes a share group: give only the filter; all groups use its topic.")
    with reported_as(AdminError, ContractError):
        validate_filter(filter)
        settings = parse_topic_properties(properties)
    return names.of_application_share(filter, partitions, settings)


@dataclass(frozen=True)
class Reconciliation:
    """The result of reconciling Kafka and the database."""

    made: list[str]
    """Filters whose Kafka topic was created."""
    stored: list[str]
    """Filters added to or updated in the database."""
    unknown: list[str]
    """Kafka topics with a hashed name whose filter is unknown."""


@dataclass(frozen=True)
class ShareEntities:
    """Creates, lists and deletes shared-subscription topics in Kafka and the database."""

    administration: TopicAdministration
    names: KafkaTopics
    stored: SharedSubscriptions | None = None
    """None if no database is configured."""
    replication_factor: int = AUTOMATIC
    properties: str = ""
    """Settings of new Kafka topics, `name:value;name:value`."""
    report: Callable[[str], None] = field(default=lambda _: None)
    """Called with each line of progress."""

    def list(self) -> list[ShareEntity]:
        """All topics in Kafka or the database, sorted by name."""
        topics = self.administration.existing(prefix=self.names.application_share_prefix)
        return compare(self.names, topics, [] if self.stored is None else self.stored.list())

    def create(self, filter: str, partitions: int | None = None) -> KafkaTopic:
        """Create a topic and record it in the database. An existing topic keeps its partition count.

        Args:
            filter: Without `$share/<group>/`.
            partitions: Defaults to the count in the database, or else `DEFAULT_PARTITIONS`.

        Returns:
            The topic as it exists in Kafka.

        Raises:
            AdminError: The filter is invalid, or Kafka rejected the request.
        """
        wanted = self._topic(filter, partitions or DEFAULT_PARTITIONS)
        if self.stored is not None and partitions is None:
            known = {subscription.filter: subscription.partitions for subscription in self.stored.list()}
            wanted = self._topic(filter, known.get(filter, wanted.partitions))
        self._create_topics([wanted])
        present = next(iter(self.administration.existing([wanted.name])), wanted)
        self._store(filter, present.partitions)
        return present

    def reconcile(self) -> Reconciliation:
        """Reconcile Kafka and the database without deleting anything."""
        differing = [entity for entity in self.list() if entity.difference]
        made = [entity for entity in differing if entity.in_kafka is None and entity.filter is not None]
        self._create_topics([self._topic(entity.filter or "", entity.partitions) for entity in made])
        stored = [
            entity
            for entity in differing
            if entity.filter is not None and entity.in_database != entity.partitions
        ]
        for subscription in stored:
            self._store(subscription.filter or "", subscription.partitions)
        return Reconciliation(
            [entity.filter or "" for entity in made],
            [subscription.filter or "" for subscription in stored],
            [entity.topic for entity in differing if entity.filter is None],
        )

    def remove(self, filter: str) -> str | None:
        """Delete a topic, including its unconsumed messages.

        Returns:
            The topic's name; None if neither Kafka nor the database had it.

        Raises:
            AdminError: The filter is invalid, or Kafka rejected the request.
        """
        name = self._topic(filter).name
        was_stored = self._delete_stored(filter)
        if was_in_kafka := self._delete_topic(name):
            record_change(f"Deleted the Kafka topic {name}", filter=filter)
        return name if was_in_kafka or was_stored else None

    @admin_errors()
    def _delete_topic(self, name: str) -> bool:
        administration = self.administration
        names = self.names
        found = {topic.name for topic in administration.existing([names.router, name])}
        if found != {names.router, name}:
            return administration.remove(name)
        with paused_if_allowed(administration.admin.connection, names, name):
            return administration.remove(name)

    def _topic(self, filter: str, partitions: int = DEFAULT_PARTITIONS) -> KafkaTopic:
        return entity_topic(self.names, filter, partitions, self.properties)

    def _create_topics(self, wanted: Iterable[KafkaTopic]) -> None:
        topics = tuple(wanted)
        created = self.administration.create(topics, self.replication_factor)
        for topic in topics:
            if topic.name in created:
                record_change(f"Created the Kafka topic {topic.name}", partitions=topic.partitions)
            self.report(f"Created {topic.name}" if topic.name in created else f"{topic.name} already exists.")

    def _store(self, filter: str, partitions: int) -> None:
        """Record Kafka's partition count in the database, and report any change."""
        if self.stored is None:
            return
        entity = SharedSubscription(filter, partitions)
        known = {subscription.filter: subscription for subscription in self.stored.list()}.get(filter)
        if known == entity:
            return
        self.stored.put(entity)
        before = "" if known is None else f" (previously {known.partitions})"
        self.report(f"Stored {filter} with {partitions} partitions in the database{before}")

    def _delete_stored(self, filter: str) -> bool:
        """Delete a filter from the database; return whether it existed."""
        if self.stored is None:
            return False
        try:
            self.stored.remove(filter)
        except EntryNotFoundError:
            return False
        return True
