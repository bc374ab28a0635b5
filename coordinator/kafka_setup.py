"""What a starting coordinator checks and creates in Kafka."""

import logging
from contextlib import suppress

from coordinator.config import CoordinatorConfig
from sluicemq.contracts.consumer_groups import (
    forwarders_group,
    intake_group,
    schedulers_group,
    sessions_group,
    shares_group,
)
from sluicemq.contracts.kafka_topics import UNCLEAN_ELECTION, KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.record_limits import check_packet_limit
from sluicemq.kafka_io.topics import (
    check_cleanup_policies,
    create_topics,
    partition_counts,
    topic_setting,
    topics_command,
)
from sluicemq.kafka_io.version_check import check_version

log = logging.getLogger(__name__)

_GROUPS = (sessions_group, shares_group, schedulers_group, forwarders_group, intake_group)


def essential_topics(topics: KafkaTopics, node: str) -> list[str]:
    """The topics that a coordinator needs to serve clients."""
    return [
        *(topics.publishes, topics.subscriptions, topics.retained, topics.persisted, topics.delayed),
        *(topics.session_requests, topics.sessions, topics.removed_applications, topics.positions),
        *(topics.shares, topics.share_states, topics.inbox, topics.edges, topics.attachments),
        *(topic.name for topic in topics.of_node(node)),
    ]


def prepare_kafka(config: CoordinatorConfig) -> dict[str, int]:
    """Check access, version and compaction, and create the node's topics. Returns the partition counts by topic.

    Raises:
        KafkaAccessError: The login failed, or an ACL is missing.
        OtherVersionError: The cluster has another version.
        KafkaNotReadyError: Kafka is unreachable, or a topic is missing or has the wrong cleanup policy.
    """
    kafka = config.connection
    topics = config.topics
    node = config.node
    essential = essential_topics(topics, node)
    check_access(
        kafka,
        read=[*essential, topics.traces, topics.states],
        write=[topic for topic in essential if topic != topics.downlink(node)],
        groups=[name(topics.prefix) for name in _GROUPS],
        transactional_ids=[
            f"{topic}-" for topic in (topics.sessions, topics.shares, topics.delayed, topics.inbox)
        ],
    )
    check_version(kafka, topics)
    create_topics(kafka, topics.of_node(node))
    check_cleanup_policies(kafka, topics)
    check_packet_limit(kafka, topics, config.max_packet_size)
    _warn_of_risks(kafka, topics, essential)
    history = [topics.historical] if config.historical_interval else []
    counts = partition_counts(kafka, [*essential, topics.traces, topics.states, *history])
    for topic, like in ((topics.inbox, topics.edges), (topics.attachments, topics.persisted)):
        if counts[topic] != counts[like]:
            raise KafkaNotReadyError(
                f"{topic} has {counts[topic]} partitions, but needs {counts[like]} like {like}:"
                f" recreate it with {counts[like]}"
            )
    return counts


def _warn_of_risks(kafka: Kafka, topics: KafkaTopics, essential: list[str]) -> None:
    if unclean := [
        name for name, value in topic_setting(kafka, essential, UNCLEAN_ELECTION).items() if value == "true"
    ]:
        log.warning(
            "%s is true for %s, so an election can lose acknowledged messages: run `%s`",
            UNCLEAN_ELECTION,
            ", ".join(unclean),
            topics_command("repair", kafka, topics.prefix),
        )
    with suppress(KafkaException):  # the next request reports that
        Metadata(kafka).topic_id(topics.publishes)  # it warns if there is none
