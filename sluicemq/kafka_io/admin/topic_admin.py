"""Inspects, reconfigures, reassigns and deletes topics, with kafka-python. `sluicemq.kafka_io.topics` creates them."""

import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from confluent_kafka import KafkaException
from kafka import TopicPartition, errors
from kafka.admin import ConfigResource, KafkaAdminClient, OffsetSpec
from kafka.protocol.api_key import ApiKey

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.connection import Kafka, resolve
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.topics import TopicRejectedError, in_requests

RETRY_SECONDS = 120.0
"""Long enough for a busy cluster to notice a failed broker and to elect a controller and leaders.

Even after that, each broker forwards its next request to the old controller. If that is frozen, the broker waits for
`controller.socket.timeout.ms`, by default 30 s, and a retry may choose another broker that has yet to do so.
"""
_PAUSE = 0.1
_REASSIGNMENT_POLL = 0.5

Assignments = Mapping[tuple[str, int], Sequence[int]]
"""Broker ids by topic and partition."""


class UnsupportedRequestError(KafkaNotReadyError):
    """A service does not offer one of Apache Kafka's requests."""


@dataclass(frozen=True)
class Broker:
    """A running broker."""

    id: int
    rack: str | None = None


@dataclass(frozen=True)
class TopicState:
    """A topic as it exists."""

    name: str
    replicas: Sequence[Sequence[int]]
    """Broker ids by partition."""
    config: dict[str, str]
    """The settings made on the topic itself."""
    effective: dict[str, str]
    """All settings, including the cluster's defaults; empty without the DescribeConfigs ACL."""

    @property
    def partitions(self) -> int:
        """The number of partitions."""
        return len(self.replicas)

    @property
    def replication(self) -> int:
        """The replicas of the partition that has the fewest."""
        return min(map(len, self.replicas))

    @property
    def topic(self) -> KafkaTopic:
        """Its name, partitions and own settings."""
        return KafkaTopic(self.name, self.partitions, self.config)


class TopicAdmin:
    """A connection that retries on another broker when one fails. Every method may raise KafkaIOError."""

    def __init__(self, kafka: Kafka, connect_seconds: float) -> None:
        """Connect with a timeout in seconds; the caller closes it."""
        self.connection = resolve(kafka)
        self._client: KafkaAdminClient | None = None
        self._timeout = min(connect_seconds, self.connection.timeout_ms / 1_000)
        self._call(lambda _client: None, connect_seconds)

    def close(self) -> None:
        """Close the connection."""
        client = self._client
        self._client = None
        if client is not None:
            client.close()

    def cluster_id(self) -> str:
        """The cluster's id, which does not depend on its addresses."""
        with self._librdkafka() as metadata:
            return metadata.cluster_id()

    def brokers(self) -> list[Broker]:
        """The brokers that are running."""
        with self._librdkafka() as metadata:
            return [Broker(*id_and_rack) for id_and_rack in sorted(metadata.racks().items())]

    def broker_settings(self) -> list[dict[str, str]]:
        """Those of each running broker; they are empty if the cluster does not reveal them."""

        def describe(client: KafkaAdminClient) -> Any:
            resources = [ConfigResource("broker", str(broker.id)) for broker in self.brokers()]
            return client.describe_configs(resources, config_filter="all").get("broker", {})

        return [_values(found) for found in self._call(describe).values()]

    def auto_creates_topics(self) -> bool:
        """Whether a broker has `auto.create.topics.enable`; False if the cluster does not reveal it."""
        return any(settings.get("auto.create.topics.enable") == "true" for settings in self.broker_settings())

    def api_versions(self) -> dict[str, int]:
        """The highest version of each request that a broker knows, by its name."""
        # kafka-python's own `api_versions` fails on a request that is newer than the library.
        found = self._call(lambda client: client.get_broker_version_data(self.brokers()[0].id)).api_versions
        return {key.name: found[key.value][1] for key in ApiKey if key.value in found}

    def names(self, prefix: str = "") -> list[str]:
        """The topics whose names begin with `prefix`."""
        return sorted(
            name for name in self._call(lambda client: client.list_topics()) if name.startswith(prefix)
        )

    def describe(self, names: Collection[str]) -> dict[str, TopicState]:
        """Those of the topics that exist, in the order of their names."""
        if not names:
            return {}
        resources = [ConfigResource("topic", name) for name in names]
        configs = self._call(lambda client: client.describe_configs(resources, config_filter="all"))["topic"]
        topics = self._call(lambda client: client.describe_topics(list(names)))
        return {
            topic["name"]: _state(topic, configs[topic["name"]])
            for topic in sorted(topics, key=lambda topic: topic["name"])
            if topic["partitions"]
        }

    def validate(self, name: str, replication: int = -1) -> tuple[int, dict[str, str]] | None:
        """The replication and settings that a new topic would get; None if there are too few brokers.

        Nothing is created. A replication of -1 asks for the cluster's default, and stays -1 if that is not revealed.
        """
        [result] = self._try_creating([KafkaTopic(name, 1)], replication)
        if errors.for_code(result["error_code"]) is errors.InvalidReplicationFactorError:
            return None
        # The real creation reports any other error.
        return max(replication, result.get("replication_factor", -1)), _values(result.get("configs"))

    def creation_errors(self, topics: Sequence[KafkaTopic]) -> list[str | None]:
        """For each topic, why the cluster would refuse it, or None. Nothing is created."""
        return list(map(_creation_error, topics, self._try_creating(topics, -1), strict=True))

    def _try_creating(self, topics: Sequence[KafkaTopic], replication: int) -> list[dict[str, Any]]:
        def request(client: KafkaAdminClient) -> list[dict[str, Any]]:
            new = {
                topic.name: {
                    "num_partitions": 1,
                    "replication_factor": replication,
                    "configs": dict(topic.config),
                }
                for topic in topics
            }
            results = client.create_topics(new, validate_only=True, raise_errors=False)["topics"]
            for result in results:
                if (error := errors.for_code(result["error_code"])).retriable:
                    raise error(result.get("error_message"))
            return sorted(results, key=lambda result: list(new).index(result["name"]))

        return list(self._call(request)) if topics else []

    def await_leaders(self, names: Collection[str]) -> None:
        """Wait until all partitions answer: the metadata names a leader before that broker knows it."""

        def request(client: KafkaAdminClient) -> None:
            latest = {}
            for topic in client.describe_topics(list(names)):
                if topic["error_code"]:
                    raise errors.for_code(topic["error_code"])(topic["name"])
                for partition in topic["partitions"]:
                    latest[TopicPartition(topic["name"], partition["partition_index"])] = OffsetSpec.LATEST
            client.list_partition_offsets(latest)

        self._call(request)

    def add_partitions(self, name: str, count: int) -> None:
        """Give a topic at least so many partitions, and wait until all answer."""

        def request(client: KafkaAdminClient) -> None:
            # The topic may have them already, from an attempt whose answer was lost.
            with suppress(errors.InvalidPartitionsError):
                client.create_partitions({name: count})
            [topic] = client.describe_topics([name])
            if len(topic["partitions"]) < count:
                raise errors.LeaderNotAvailableError(f"{name} does not have {count} partitions")

        self._call(request)
        self.await_leaders([name])

    def configure(self, settings: Mapping[str, dict[str, str]]) -> None:
        """Change these settings, by topic; other settings stay."""
        for names in in_requests(settings, lambda name: len(settings[name])):
            self._configure([ConfigResource("topic", name, settings[name]) for name in names])

    def _configure(self, resources: list[ConfigResource]) -> None:
        results = self._call(lambda client: client.alter_configs(resources, raise_on_unknown=False))
        for name, result in results["topic"].items():
            if result != "OK":
                raise TopicRejectedError(
                    f"Kafka did not change the settings of {name} ({result}): check that this user has AlterConfigs,"
                    " and leave out what the cluster does not allow with --topic-config NAME="
                )

    def reassign(self, assignments: Assignments) -> None:
        """Start moving partitions to these replicas."""
        for partitions in in_requests(assignments):
            self._reassign({TopicPartition(*partition): assignments[partition] for partition in partitions})

    def _reassign(self, wanted: Mapping[TopicPartition, Sequence[int]]) -> None:
        for partition, error in self._call(
            lambda client: client.alter_partition_reassignments(wanted)
        ).items():
            if error not in (None, errors.UnknownTopicOrPartitionError):
                raise TopicRejectedError(f"Kafka did not add replicas to {partition.topic}: {error.__name__}")

    def await_reassignments(self, names: Collection[str]) -> None:
        """Wait until none of these topics is being reassigned, which takes as long as copying their data."""
        while any(
            moving.topic in names
            for moving in self._call(lambda client: client.list_partition_reassignments())
        ):
            time.sleep(_REASSIGNMENT_POLL)

    def delete(self, names: Collection[str]) -> list[str]:
        """Delete topics; return those that existed."""
        deleted = []

        def request(some: list[str], client: KafkaAdminClient) -> None:
            for result in client.delete_topics(some, raise_errors=False)["topics"]:
                error = errors.for_code(result["error_code"])
                if error is errors.NoError:
                    deleted.append(result["name"])
                elif error is not errors.UnknownTopicOrPartitionError:
                    raise error(f"cannot delete {result['name']}")

        for some in in_requests(names):
            self._call(partial(request, some))
        return deleted

    @contextmanager
    def _librdkafka(self) -> Iterator[Metadata]:
        """kafka-python cannot describe a cluster before Kafka 3.7."""
        try:
            yield Metadata(self.connection)
        except KafkaException as error:
            raise KafkaNotReadyError(
                f"A request to Kafka at {self.connection} failed: {error.args[0].str()}"
            ) from error

    def _call(self, request: Callable[[KafkaAdminClient], Any], seconds: float | None = None) -> Any:
        deadline = time.monotonic() + (RETRY_SECONDS if seconds is None else seconds)
        while True:
            try:
                self._client = self._client or new_python_admin(self.connection, self._timeout)
                return request(self._client)
            except KafkaNotReadyError:
                if time.monotonic() >= deadline:
                    raise
            except errors.IncompatibleBrokerVersion as error:
                raise UnsupportedRequestError(
                    f"Kafka at {self.connection} lacks a request that this needs ({error}):"
                    " see docs/kafka.md#managed-services"
                ) from error
            except errors.AuthorizationError as error:
                raise KafkaAccessError(
                    f"Kafka denied the request ({str(error)[:120]}): grant this user the ACLs in docs/topics.md"
                ) from error
            except (errors.KafkaError, OSError, RuntimeError) as error:
                if not _is_transient(error) or time.monotonic() >= deadline:
                    raise KafkaNotReadyError(
                        f"A request to Kafka at {self.connection} failed: {error}"
                    ) from error
                if not isinstance(error, errors.UnknownTopicOrPartitionError):
                    self.close()  # It would keep sending to the broker that it takes for the controller.
            time.sleep(_PAUSE)


def _is_transient(error: Exception) -> bool:
    # kafka-python raises RuntimeError during a controller election, and UnknownBrokerIdError without a leader.
    return isinstance(error, errors.RetriableError | errors.UnknownBrokerIdError | OSError | RuntimeError)


def _creation_error(topic: KafkaTopic, result: Mapping[str, Any]) -> str | None:
    if result["error_code"]:
        return str(result.get("error_message") or errors.for_code(result["error_code"]).__name__)
    # A service without compaction may accept the topic, and give it another policy.
    wanted = topic.config.get("cleanup.policy")
    given = _values(result.get("configs")).get("cleanup.policy")
    return f"it would use {given}" if wanted and given and given != wanted else None


def _values(settings: Mapping[str, Mapping[str, Any]] | None) -> dict[str, str]:
    """Kafka's descriptions of settings, reduced to the values that it reveals."""
    return {name: entry["value"] for name, entry in (settings or {}).items() if entry["value"] is not None}


def _state(topic: Mapping[str, Any], settings: Mapping[str, Mapping[str, Any]]) -> TopicState:
    partitions = sorted(topic["partitions"], key=lambda partition: partition["partition_index"])
    effective = {name: str(entry["value"]) for name, entry in sorted(settings.items())}
    own = {
        name: effective[name]
        for name in effective
        if settings[name]["config_source"] == "DYNAMIC_TOPIC_CONFIG"
    }
    return TopicState(topic["name"], [partition["replica_nodes"] for partition in partitions], own, effective)
