"""The topics that a coordinator or an edge creates at startup."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.topics import TopicRejectedError, create_topics, partition_counts, topics_command


def create_coordinator_topics(kafka: Kafka, topics: KafkaTopics) -> None:
    """Add the shared topics that a cluster of release 9f661f1 lacks, and check their partitions.

    Raises:
        KafkaNotReadyError: Kafka is unreachable or rejects a topic, or co-partitioned topics differ.
    """
    counts = partition_counts(kafka, [topics.publishes, topics.session_requests, topics.persisted])
    wanted = topics.of_coordinators(counts[topics.session_requests], counts[topics.persisted])
    create_topics(kafka, wanted)
    counts |= partition_counts(kafka, [topic.name for topic in wanted])
    for topic, like in ((topics.inbox, topics.edges), (topics.attachments, topics.persisted)):
        if counts[topic] != counts[like]:
            raise KafkaNotReadyError(
                f"{topic} has {counts[topic]} partitions, but needs {counts[like]} like {like}:"
                f" recreate it with {counts[like]}"
            )


def create_edge_topics(kafka: Kafka, topics: KafkaTopics, node: str) -> None:
    """Create an edge's missing topics. If all exist, it needs access to no other topic.

    Raises:
        KafkaNotReadyError: Kafka is unreachable, or a topic is missing and cannot be created.
    """
    try:
        create_topics(kafka, topics.of_edge(node))
    except TopicRejectedError as error:
        raise KafkaNotReadyError(
            f"Topics of the edge {node} are missing, and Kafka does not let it create them: run"
            f" `{topics_command('create', kafka, topics.prefix)} --node {node} --role edge`"
            " with an administrator's credentials"
        ) from error
