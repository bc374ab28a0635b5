"""Reads and writes what a cluster records about itself in `tbmq.sys.state`: version, ordering rules and settings."""

from collections.abc import Iterable
from contextlib import suppress

from confluent_kafka import KafkaError, KafkaException

from sluicemq.contracts import cluster_version, state_record, tenant_record
from sluicemq.contracts.cluster_settings import KEY_PREFIX, RecordedSetting, RecordedSettings
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import RULES_KEY_PREFIX, OrderingRules
from sluicemq.contracts.state_record import ComponentState
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaIOError, KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.writing import Record, Writer


class SettingsLog:
    """For one thread at a time. It holds no Kafka client between calls.

    Methods block, and raise `KafkaAccessError` or `KafkaNotReadyError`.
    """

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self.kafka = kafka
        self.topics = topics
        self.settings = RecordedSettings()
        self.tenants = TenantRecords()
        """Both as of the last `read`."""
        self._others: dict[bytes, bytes] = {}
        self._next_offset = 0

    def read(self) -> SettingsLog:
        """Catch up with the end of the topic."""
        topic = self.topics.states
        try:
            end = Offsets(self.kafka, timeout=START_SECONDS).end(topic)
            start = self._next_offset if self._next_offset <= end else 0  # the topic may have been recreated
            records = RangeReader(self.kafka).latest(topic, 0, start, end)
        except KafkaException as error:
            raise self._failure("Read", error.args[0]) from None
        self._next_offset = end
        for record in records:
            key = record.key() or b""
            value = record.value()
            self._others.pop(key, None)
            if key.startswith(KEY_PREFIX):
                self.settings.take(key, value)
            elif key.startswith(tenant_record.KEY_PREFIX):
                self.tenants.take(key, value)
            elif value is not None:
                self._others[key] = value
        return self

    @property
    def next_offset(self) -> int:
        """Where the last `read` has ended."""
        return self._next_offset

    @property
    def version(self) -> int:
        """The cluster's version, as of the last `read`."""
        return cluster_version.decode(self._others.get(cluster_version.KEY))

    def write_version(self, version: int = cluster_version.VERSION) -> None:
        """State that all the cluster's data has this version. Only its creation and an upgrade may."""
        self.append([cluster_version.encode(version)])

    @property
    def rules_keys(self) -> list[bytes]:
        """The keys of all proposed rules. The first one counts."""
        return [key for key in self._others if key.startswith(RULES_KEY_PREFIX)]

    @property
    def rules(self) -> OrderingRules:
        """The first stored rules; empty if there are none. Once another shared topic exists, only a pause changes them.

        An invalid record is an error. Never guess: that would split a topic's order.
        """
        if not (keys := self.rules_keys):
            return OrderingRules()
        try:
            return OrderingRules.decode(self._others[keys[0]])
        except RecordError as error:
            raise KafkaNotReadyError(
                f"The ordering rules in {self.topics.states} are invalid ({error}):"
                f" write a corrected record with the key {keys[0].decode(errors='replace')!r}"
            ) from None

    def replace_rules(self, rules: OrderingRules) -> None:
        """Only during a pause, and after `read`. If it is interrupted, the old rules or the new ones apply."""
        new_key, value = rules.encode()
        first, *outvoted = self.rules_keys or [new_key]
        self.append((key, None) for key in outvoted)  # they would become the first
        self.append([(first, value)])

    def reports(self) -> list[ComponentState]:
        """The components' last status reports."""
        found = []
        for key, value in self._others.items():
            with suppress(RecordError):
                found.append(state_record.decode(key, value))
        return found

    def propose(self, proposals: Iterable[RecordedSetting | OrderingRules]) -> None:
        """Append records durably. A concurrent writer's may precede them: `read` tells which count."""
        self.append([proposal.encode() for proposal in proposals])

    def append(self, records: Iterable[tuple[bytes, bytes | None]]) -> None:
        """Append keys and values durably."""
        try:
            Writer(self.kafka).write_all(
                Record(self.topics.states, key, value, partition=0) for key, value in records
            )
        except KafkaException as error:
            raise self._failure("Write", error.args[0]) from None

    def _failure(self, operation: str, error: KafkaError) -> KafkaIOError:
        what = f"the cluster's version, settings and ordering rules in {self.topics.states}"
        problem = f"Cannot {operation.lower()} {what} ({error.str()})"
        if error.code() in (KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.CLUSTER_AUTHORIZATION_FAILED):
            return KafkaAccessError(f"{problem}: grant this user {operation} on that topic")
        if error.code() in (
            KafkaError.UNKNOWN_TOPIC_OR_PART,
            KafkaError._UNKNOWN_TOPIC,
            KafkaError._UNKNOWN_PARTITION,
        ):
            return KafkaNotReadyError(
                f"{problem}: check --topic-prefix, or for a new cluster run `sluicemq topics create`"
            )
        return KafkaNotReadyError(f"{problem}: check that the topic exists and its replicas are in sync")
