"""What a starting gateway checks and creates in Kafka."""

from __future__ import annotations

from contracts.kafka_topics import KafkaTopics
from coordinator.delayed.scheduler import schedulers_group
from coordinator.sessions.membership import group_of
from coordinator.shares.dispatcher import dispatchers_group
from kafkaio import Kafka
from kafkaio.preflight import check_access
from kafkaio.topics import check_cleanup_policies, create_topics


def essential_topics(topics: KafkaTopics, node: str) -> list[str]:
    """The topics that a gateway reads to serve its clients."""
    return [
        *(topics.publishes, topics.subscriptions, topics.retained, topics.persisted, topics.delayed),
        *(topics.session_requests, topics.sessions, topics.removed_applications),
        *(topics.shares, topics.share_states),
        *(topic.name for topic in topics.of_node(node)),
    ]


def prepare_kafka(kafka: Kafka, topics: KafkaTopics, node: str) -> None:
    """Check access and compaction, and create the node's own topics.

    Raises:
        KafkaAccessError: The login failed, or an ACL is missing.
        KafkaNotReadyError: Kafka is unreachable, or a topic is missing or has the wrong cleanup policy.
    """
    essential = essential_topics(topics, node)
    check_access(
        kafka,
        read=[*essential, topics.traces, topics.states],
        write=[topic for topic in essential if topic != topics.downlink(node)],
        groups=[name(topics.prefix) for name in (group_of, dispatchers_group, schedulers_group)],
        transactional_ids=[f"{topic}-" for topic in (topics.sessions, topics.shares, topics.delayed)],
    )
    create_topics(kafka, topics.of_node(node))
    check_cleanup_policies(kafka, topics)
