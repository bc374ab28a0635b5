"""The ACLs that an edge needs, and checks for missing ones.

Only an explicit denial counts as missing: a check that times out proves nothing.
"""

import time
from collections.abc import Collection, Iterator
from contextlib import closing, suppress
from typing import NamedTuple

from confluent_kafka import KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AclOperation,
    AdminClient,
)

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.clients import READER_GROUP, new_consumer, new_transactional_producer

_TIMEOUT = 3.0  # seconds; a broker denies at once


class Grant(NamedTuple):
    """An allowed operation on one resource, spelt as for `kafka-acls.sh`."""

    operation: str
    resource_type: str
    name: str


def edge_acls(topics: KafkaTopics, node: str, applications: Collection[str] = ()) -> list[Grant]:
    """What one edge needs; raises `ContractError` if the node id is invalid.

    The names are literal: a prefix for `site1` would also match the topics of `site10`.
    """
    uplink = topics.uplink(node)
    read = [topic.name for topic in topics.of_edge(node) if topic.name != uplink]
    read += map(topics.application, dict.fromkeys(applications))
    return [
        Grant("Write", "topic", uplink),
        *(Grant("Read", "topic", name) for name in read),
        Grant("Describe", "group", READER_GROUP),  # librdkafka looks up the group's coordinator
    ]


def missing_topic_acls(admin: AdminClient, read: Collection[str], write: Collection[str]) -> Iterator[str]:
    """Such as "Write on topic t". Of a topic that does not exist, only Describe can be checked."""
    if not read and not write:
        return
    described = admin.describe_topics(
        TopicCollection(sorted({*read, *write})), include_authorized_operations=True, request_timeout=_TIMEOUT
    )
    for topic, description in described.items():
        try:
            allowed = description.result().authorized_operations
        except KafkaException as error:
            allowed = [] if error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED else None
        else:
            allowed = allowed or None  # some Kafka-compatible services report none, not even Describe
        for operation, topics in ((AclOperation.READ, read), (AclOperation.WRITE, write)):
            if topic in topics and allowed is not None and operation not in allowed:
                yield f"{operation.name.title()} on topic {topic}"


def missing_group_acls(connection: KafkaConnection, groups: Collection[str]) -> Iterator[str]:
    """The groups that the principal may not even describe."""
    # Not the admin client: its group requests crash the process while a coordinator is being elected (librdkafka 2.16).
    consumers = {group: new_consumer(connection, {"group.id": group}) for group in groups}
    deadline = time.monotonic() + _TIMEOUT
    for group, consumer in consumers.items():
        with closing(consumer):
            # Only waits for the coordinator lookup, whose denial `poll` reports.
            with suppress(KafkaException):
                consumer.committed([TopicPartition(group, 0)], max(deadline - time.monotonic(), 0.01))
            errors = [message.error() for message in consumer.consume(10, 0)]
        if any(error and error.code() == KafkaError.GROUP_AUTHORIZATION_FAILED for error in errors):
            yield f"{'Describe' if group == READER_GROUP else 'Read'} on group {group}"


def missing_transaction_acls(
    connection: KafkaConnection, transactional_ids: Collection[str]
) -> Iterator[str]:
    """The ids that no prefixed ACL covers."""
    for transactional_id in transactional_ids:
        if error := transaction_error(connection, transactional_id, _TIMEOUT):
            if not is_denied(error):
                return  # the coordinator is not ready, and the other ids would wait as long
            yield f"Write on transactional ids that begin with {transactional_id}"


def transaction_error(
    connection: KafkaConnection, prefix: str, seconds: float = START_SECONDS
) -> KafkaError | None:
    """Why a producer cannot begin transactions under an id with this prefix."""
    # The prefix itself would fence whoever is using it as an id.
    producer = new_transactional_producer(connection, f"{prefix}.acl-check", {"log_level": 0})
    try:
        producer.init_transactions(seconds)
    except KafkaException as failure:
        error: KafkaError = failure.args[0]
        return error
    return None


def is_denied(error: KafkaError) -> bool:
    """Whether a `transaction_error` is for lack of an ACL."""
    return error.code() == KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
