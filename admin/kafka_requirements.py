"""Whether a Kafka cluster has what SluiceMQ needs, found without creating a topic."""

import math
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import closing, suppress

from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.contracts.record_sizes import RECORD_LIMIT
from sluicemq.kafka_io import KafkaConnection, KafkaException
from sluicemq.kafka_io.admin.acls import (
    is_denied,
    missing_group_acls,
    missing_topic_acls,
    missing_transaction_acls,
    transaction_error,
)
from sluicemq.kafka_io.admin.topic_admin import TopicAdmin
from sluicemq.kafka_io.clients import READER_GROUP
from sluicemq.kafka_io.groups.members import GroupDescriber
from sluicemq.kafka_io.metadata import NO_TOPIC_ID, Metadata
from sluicemq.kafka_io.shared_clients import shared_clients

OLDEST_KAFKA = "3.3"
_WITH_TOPIC_IDS = 10
"""The version of the Metadata request, because a broker does not tell its own."""
_WITH_FREE_SPACE = 4
"""That of DescribeLogDirs. It came with Kafka 3.3, but other brokers lack it too."""
_TRANSACTIONS = ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn")
_INTERNAL_TOPICS = {
    "__transaction_state": ("Transactions", "transaction.state.log.replication.factor"),
    "__consumer_offsets": ("Consumer groups", "offsets.topic.replication.factor"),
}
_REFUSED = {
    "cleanup.policy": ("Compaction", "use a cluster that compacts topics"),
    RECORD_LIMIT: ("Record size", "allow the packet limit plus 2 MiB, or lower --max-packet-size"),
    "message.timestamp.type": (
        "Timestamps",
        "give --topic-config message.timestamp.type=, which ends the clock checks",
    ),
}
"""By topic setting: what depends on it, and the remedy."""
_ATTEMPTS = 3
_NO_LIMIT = (1 << 63) - 1
_TIME_LIMITS = (
    "message.timestamp.difference.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.after.max.ms",
)
_SHORTEST_TIME_LIMIT_MS = 3_600_000  # Kafka 4's for the future. A record may also wait that long for a broker


def missing_requests(admin: TopicAdmin) -> Iterator[str]:
    """Those of the `cluster_problems` that any cluster reveals, however few requests it has."""
    versions = admin.api_versions()
    if versions.get("Metadata", -1) < _WITH_TOPIC_IDS:
        yield f"Version: the brokers are older than Kafka {OLDEST_KAFKA}, or lack its requests: upgrade them."
    if not all(request in versions for request in _TRANSACTIONS):
        yield "Transactions: the cluster has none: use another cluster, or a tier of the service that has them."
    if "DescribeConfigs" not in versions:
        yield "Settings: the cluster does not describe its topics, so their compaction is unknown: use another cluster."


def version_warnings(admin: TopicAdmin) -> Iterator[str]:
    """What a cluster lacks that only some features need."""
    if admin.api_versions().get("DescribeLogDirs", -1) < _WITH_FREE_SPACE:
        yield (
            "Disk: the brokers do not tell their free space, so there is no forecast of a full disk. If they are Apache"
            f" Kafka, they are older than {OLDEST_KAFKA}, the oldest version that is tested."
        )


def group_problems(kafka: KafkaConnection, names: KafkaTopics) -> Iterator[str]:
    """A coordinator starts only if it can describe its group."""
    with closing(GroupDescriber(kafka, sessions_group(names.prefix), names.session_requests)) as describer:
        if all(describer.describe() is None for _ in range(_ATTEMPTS)):
            yield "Groups: the cluster does not describe consumer groups: check that every broker is reachable."


def cluster_problems(admin: TopicAdmin, names: KafkaTopics, topics: Sequence[KafkaTopic]) -> Iterator[str]:
    """One line for each unmet requirement, with its remedy. `topics` are the needed ones, as they would be created."""
    settings = admin.broker_settings()
    present = set(admin.names())
    if lacking := list(missing_requests(admin)):
        yield from lacking
    elif too_few_brokers := list(_of_internal_topics(settings, present)):
        yield from too_few_brokers
    elif (error := transaction_error(admin.connection, f"{names.prefix}.")) and not is_denied(error):
        yield f"Transactions: none can begin ({error.str()}): check transaction.max.timeout.ms and the brokers' logs."
    if any(broker.get("log.cleaner.enable") == "false" for broker in settings):
        yield "Compaction: the log cleaner is off, so state would grow without end: set log.cleaner.enable=true."
    yield from _of_topic_ids(admin.connection, admin.names(f"{names.prefix}.") or admin.names())
    missing = [topic for topic in topics if topic.name not in present]
    yield from _of_new_topics(admin, names, missing)
    yield from _of_timestamps(settings, topics)


def access_warnings(admin: TopicAdmin, names: KafkaTopics) -> Iterator[str]:
    """The ACLs that this user lacks. It need not be the one that the components use."""
    connection = admin.connection
    existing = admin.names(f"{names.prefix}.")
    missing = list(missing_topic_acls(shared_clients(connection).admin, existing, existing))
    if connection.login or connection.tls:  # these take a while on a new cluster, and need a principal
        missing += missing_group_acls(connection, [sessions_group(names.prefix), READER_GROUP])
        missing += missing_transaction_acls(connection, [f"{names.prefix}."])
    by_kind: dict[str, list[str]] = defaultdict(list)
    for request in missing:
        by_kind[" ".join(request.split()[:3])].append(request)
    for first, *more in by_kind.values():
        others = f" and {len(more)} more" if more else ""
        yield f"Permissions: this user lacks {first}{others}: if the components log in with it, see docs/kafka.md#acls."


def _of_internal_topics(settings: Sequence[Mapping[str, str]], present: Container[str]) -> Iterator[str]:
    for topic, (feature, name) in _INTERNAL_TOPICS.items():
        wanted = max((int(broker.get(name, 1)) for broker in settings), default=0)
        if wanted > len(settings) and topic not in present:
            yield f"{feature}: {name} is {wanted}, which exceeds the number of brokers: add brokers, or lower it."


def _of_topic_ids(kafka: KafkaConnection, existing: Sequence[str]) -> Iterator[str]:
    """Any topic shows it. A cluster without one is judged by its version."""
    with suppress(KafkaException):
        if existing and Metadata(kafka).raw_topic_id(existing[0]) == NO_TOPIC_ID:
            yield (
                "Topic ids: the cluster assigns none, so messages of a recreated topic could be skipped: upgrade it,"
                " and raise inter.broker.protocol.version to 2.8 or later."
            )


def _of_new_topics(admin: TopicAdmin, names: KafkaTopics, missing: Sequence[KafkaTopic]) -> Iterator[str]:
    """Each setting is tried alone, because a policy's error need not name it."""
    pairs = sorted({pair for topic in missing for pair in topic.config.items()})
    trials = [{}, *({name: value} for name, value in pairs)] if missing else []
    errors = admin.creation_errors(
        [KafkaTopic(f"{names.prefix}.check.{n}", 1, trial) for n, trial in enumerate(trials)]
    )
    if errors and errors[0]:
        yield f"Topics: none can be created ({errors[0]}): check this user's Create permission and the brokers."
        return
    reported = set[str]()
    for (name, value), error in zip(pairs, errors[1:], strict=True):
        if error and name not in reported:
            reported.add(name)
            subject, remedy = _REFUSED.get(
                name, ("Settings", f"give --topic-config {name}= or another value")
            )
            yield f"{subject}: the cluster refuses {name}={value} ({error}): {remedy}."


def _of_timestamps(settings: Sequence[Mapping[str, str]], topics: Sequence[KafkaTopic]) -> Iterator[str]:
    for name in _TIME_LIMITS:
        limit = min(
            (int(broker[f"log.{name}"]) for broker in settings if f"log.{name}" in broker), default=math.inf
        )
        if limit < _SHORTEST_TIME_LIMIT_MS and not all(name in topic.config for topic in topics):
            yield (
                f"Timestamps: log.{name} is {limit}, so records would be rejected after an outage or from a machine"
                f" whose clock is off: give --topic-config {name}={_NO_LIMIT}."
            )
