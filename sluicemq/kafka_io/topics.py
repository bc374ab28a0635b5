"""Creates topics and looks them up. Every component creates topics here, so all get the same replication."""

import logging
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ResourceType,
    TopicMetadata,
)
from confluent_kafka.cimpl import NewTopic

from sluicemq.contracts.kafka_topics import MIN_IN_SYNC, UNCLEAN_ELECTION, KafkaTopic, KafkaTopics
from sluicemq.contracts.record_sizes import (
    RECORD_LIMIT,
    packet_limit,
    sized_for,
)
from sluicemq.contracts.syncing import FLUSH, FSYNC_VARIABLE, SYNCED
from sluicemq.contracts.topic_overrides import OVERRIDES_VARIABLE, RETENTION_VARIABLE, TopicOverrides
from sluicemq.formats.errors import ContractError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka_config.connection import Kafka, resolve
from sluicemq.kafka_config.errors import KafkaConfigError, KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.shared_clients import shared_clients

# Spark's workers must not load pydantic.
lazy from sluicemq.configuration.startup import configured_flag, configured_switch, configured_text

log = logging.getLogger(__name__)

_MOST_CHANGES = 5_000


_TOPIC_APPEARS = 3.0  # seconds until every broker knows a new topic
_PAUSE = 0.1
_SINGLE_LOOKUPS = (
    8  # for more topics, one listing of the whole cluster is cheaper than a request each, sent together
)
_SETTING_REMEDY = f"change or leave out that setting with --topic-config or {OVERRIDES_VARIABLE}"
_SIZE_REMEDY = "the cluster must allow records of the packet limit plus 2 MiB; lower NETTY_MAX_PAYLOAD_SIZE"
_REMEDIES = {
    KafkaError.INVALID_CONFIG: _SETTING_REMEDY,
    KafkaError.POLICY_VIOLATION: _SETTING_REMEDY,
    KafkaError.INVALID_REQUEST: _SETTING_REMEDY,
    KafkaError.INVALID_PARTITIONS: "choose another number of partitions",
    KafkaError.INVALID_REPLICATION_FACTOR: "start the missing brokers, or choose a lower replication factor",
    KafkaError.TOPIC_EXCEPTION: "choose another name",
    KafkaError.TOPIC_AUTHORIZATION_FAILED: "grant this user Create on the topic prefix",
    KafkaError.CLUSTER_AUTHORIZATION_FAILED: "grant this user Create on the topic prefix",
}
"""By error code, the failures to create a topic that a retry does not cure."""


class TopicRejectedError(KafkaNotReadyError):
    """Kafka rejected a request about a topic, and will do so until an operator intervenes."""


def configured_overrides(retention: str | None = None, ttl_seconds: int | None = None) -> TopicOverrides:
    """Those of the retention, the queues' time to live, `SLUICEMQ_FSYNC` and `SLUICEMQ_TOPIC_CONFIG`, in that order.

    Raises:
        KafkaConfigError: One is invalid.
    """
    try:
        kept = TopicOverrides.keeping(retention or configured_text(RETENTION_VARIABLE))
    except ContractError as error:
        raise KafkaConfigError(f"{error}.") from None
    kept = kept.outlasting(ttl_seconds or _configured_ttl_seconds())
    if not configured_switch(FSYNC_VARIABLE):
        kept += TopicOverrides.unsynced()
    try:
        return kept + TopicOverrides.parse(configured_text(OVERRIDES_VARIABLE) or "")
    except ContractError as error:
        raise KafkaConfigError(f"{OVERRIDES_VARIABLE}: {error}.") from None


def _configured_ttl_seconds() -> int:
    """For how long the session sink's settings need the log, or 0. Under a limit, the store has the whole queue."""
    text = "".join(configured_flag("sink", "ttl_seconds"))
    return int(text) if text.isdecimal() and not configured_flag("sink", "limit") else 0


def partition_count(kafka: Kafka, topic: str) -> int:
    """How many partitions a topic has.

    Raises:
        KafkaNotReadyError: Kafka does not answer, or has no such topic.
    """
    return partition_counts(kafka, [topic])[topic]


def partition_counts(kafka: Kafka, topics: Iterable[str]) -> dict[str, int]:
    """The `partition_count` of several topics."""
    requests = _Requests(kafka, START_SECONDS)
    names = list(topics)
    found = requests.existing(names)
    return {name: len((found.get(name) or requests.require(name)).partitions) for name in names}


def list_topics(kafka: Kafka) -> list[str]:
    """The names of all topics; raises `KafkaNotReadyError`."""
    return _Requests(kafka, START_SECONDS).names()


def topic_setting(kafka: Kafka, topics: Collection[str], name: str) -> dict[str, str]:
    """One setting of each topic that exists and may be described; raises `KafkaNotReadyError`."""
    return {
        topic: str(entry.value)
        for topic, entry in _Requests(kafka, START_SECONDS).setting(topics, name).items()
    }


def create_topics(
    kafka: Kafka,
    topics: Iterable[KafkaTopic],
    replication: int | None = None,
    *,
    like: str | None = None,
    overrides: TopicOverrides | None = None,
    seconds: float = START_SECONDS,
) -> None:
    """Create the topics that are missing, and leave the others unchanged.

    The replication is never lowered because a broker is down: KRaft also places replicas on stopped brokers.
    A topic with one replica is synced.

    Args:
        kafka: The cluster.
        topics: Topics of one prefix.
        replication: Replicas of each partition; None copies these, `min.insync.replicas`, a ban on unclean
            elections and a raised packet limit from `like`.
        like: An existing topic; by default `<prefix>.msg.all`.
        overrides: By default those of `SLUICEMQ_TOPIC_CONFIG`.
        seconds: How long to keep trying.

    Raises:
        KafkaNotReadyError: Kafka does not answer, `like` is missing, or a topic is rejected.
        KafkaConfigError: `SLUICEMQ_TOPIC_CONFIG` is invalid.
    """
    overrides = overrides or configured_overrides()
    wanted = {topic.name: topic for topic in topics}
    if not wanted:
        return
    requests = _Requests(kafka, seconds)
    inherited = {}
    if replication is None:
        existing = requests.existing(wanted)
        wanted = {name: topic for name, topic in wanted.items() if name not in existing}
        if not wanted:
            return
        like = like or KafkaTopics(min(wanted).partition(".")[0]).publishes
        replication = min(len(partition.replicas) for partition in requests.require(like).partitions.values())
        in_sync = requests.setting([like], MIN_IN_SYNC).get(like)
        if in_sync and ConfigSource(in_sync.source) is ConfigSource.DYNAMIC_TOPIC_CONFIG:
            inherited[MIN_IN_SYNC] = str(in_sync.value)
        unclean = requests.setting([like], UNCLEAN_ELECTION).get(like)
        if unclean and (
            unclean.value == "true" or ConfigSource(unclean.source) is ConfigSource.DYNAMIC_TOPIC_CONFIG
        ):
            inherited[UNCLEAN_ELECTION] = "false"
        if limit := requests.setting([like], RECORD_LIMIT).get(like):
            packet_bytes = packet_limit(int(str(limit.value)))
            wanted = {name: sized_for(topic, packet_bytes) for name, topic in wanted.items()}
    if replication == 1:
        inherited[FLUSH] = SYNCED
    new = [overrides.apply(replace(topic, config=inherited | topic.config)) for topic in wanted.values()]
    for some in in_requests(new, lambda topic: 1 + topic.partitions + len(topic.config)):
        requests.create(some, replication)


def in_requests[T](items: Iterable[T], changes_of: Callable[[T], int] = lambda _item: 1) -> Iterator[list[T]]:
    """Divide the items of an administrative request, because Kafka's controller refuses over 10,000 changes in one."""
    request: list[T] = []
    changes = 0
    for item in items:
        if request and changes + changes_of(item) > _MOST_CHANGES:
            yield request
            request = []
            changes = 0
        request.append(item)
        changes += changes_of(item)
    if request:
        yield request


def check_cleanup_policies(kafka: Kafka, topics: KafkaTopics) -> None:
    """Verify that the shared topics with state are compacted, and those with messages are not.

    Raises:
        KafkaNotReadyError: Kafka would delete records that are still needed, or does not answer.
    """
    wanted = {topic.name: topic.config.get("cleanup.policy", "delete") for topic in topics.shared()}
    found = _Requests(kafka, START_SECONDS).setting(wanted, "cleanup.policy")
    wrong = [
        f"{name} ({entry.value} instead of {wanted[name]})"
        for name, entry in found.items()
        if entry.value != wanted[name]
    ]
    if wrong:
        raise KafkaNotReadyError(
            f"Kafka would delete data because of the cleanup.policy of {', '.join(wrong)}:"
            f" run `{topics_command('repair', kafka, topics.prefix)}`"
        )


def topics_command(action: str, kafka: Kafka, prefix: str) -> str:
    """The `sluicemq topics` command line for this cluster, for use in messages."""
    connection = resolve(kafka)
    config = f" --kafka-config {connection.config_file}" if connection.config_file else ""
    own_prefix = "" if prefix == DEFAULT_PREFIX else f" --topic-prefix {prefix}"
    return f"sluicemq topics {action} --kafka {connection}{config}{own_prefix}"


class _Requests:
    """Admin requests that are each retried for `seconds`, then raise KafkaNotReadyError."""

    def __init__(self, kafka: Kafka, seconds: float) -> None:
        self._kafka = resolve(kafka)
        self._seconds = seconds
        self._clients = shared_clients(kafka)

    def require(self, topic: str) -> TopicMetadata:
        deadline = None
        while (found := self._metadata(topic)[topic]).error is not None:
            if found.error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise TopicRejectedError(f"Kafka denies access to {topic}: grant this user Describe on it")
            deadline = deadline or time.monotonic() + _TOPIC_APPEARS
            if time.monotonic() >= deadline:
                command = topics_command("create", self._kafka, topic.partition(".")[0])
                raise KafkaNotReadyError(
                    f"Kafka at {self._kafka} has no topic {topic}: run `{command}`, which creates only missing topics"
                )
            time.sleep(_PAUSE)
        return found

    def names(self) -> list[str]:
        return list(self._metadata(None))

    def existing(self, topics: Collection[str]) -> dict[str, TopicMetadata]:
        with ThreadPoolExecutor(_SINGLE_LOOKUPS, "lookup") as pool:
            answers = pool.map(self._metadata, [None] if len(topics) > _SINGLE_LOOKUPS else topics)
            return {name: topic for found in answers for name, topic in found.items() if topic.error is None}

    def setting(self, topics: Collection[str], name: str) -> dict[str, ConfigEntry]:
        """One setting of each topic that exists and may be described."""

        def describe(timeout: float) -> dict[str, ConfigEntry]:
            resources = [ConfigResource(ResourceType.TOPIC, topic) for topic in topics]
            found = {}
            denied = []
            for resource, result in self._clients.admin.describe_configs(
                resources, request_timeout=timeout
            ).items():
                try:
                    if entry := result.result().get(name):
                        found[resource.name] = entry
                except KafkaException as error:
                    if error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                        denied.append(resource.name)
                    elif error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                        raise
            if denied:
                log.warning("Cannot read %s of %s: grant this user DescribeConfigs", name, ", ".join(denied))
            return found

        return self._retry(describe)

    def create(self, topics: Sequence[KafkaTopic], replication: int) -> None:
        def request(timeout: float) -> None:
            new = [
                NewTopic(topic.name, topic.partitions, replication, config=topic.config) for topic in topics
            ]
            for name, result in self._clients.admin.create_topics(new, request_timeout=timeout).items():
                try:
                    result.result()
                except KafkaException as error:
                    code = error.args[0].code()
                    reason = error.args[0].str()
                    if code in _REMEDIES:
                        remedy = _SIZE_REMEDY if RECORD_LIMIT in reason else _REMEDIES[code]
                        raise TopicRejectedError(
                            f"Kafka did not create the topic {name} ({reason}): {remedy}"
                        ) from None
                    if code != KafkaError.TOPIC_ALREADY_EXISTS:
                        raise

        self._retry(request)

    def _metadata(self, topic: str | None) -> dict[str, TopicMetadata]:
        return self._retry(partial(self._clients.topics, topic))

    def _retry[T](self, request: Callable[[float], T]) -> T:
        try:
            return self._clients.retry(request, self._seconds)
        except KafkaException as error:
            raise KafkaNotReadyError(
                f"Kafka at {self._kafka} does not answer: {error.args[0].str()}"
            ) from None


def delete_records(kafka: Kafka, topic: str, ends: Mapping[int, int]) -> None:
    """Delete the records before these offsets, by partition. Raises `KafkaException`."""
    wanted = [TopicPartition(topic, partition, end) for partition, end in ends.items()]
    for deleted in shared_clients(kafka).admin.delete_records(wanted).values():
        deleted.result()
