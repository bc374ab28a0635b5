"""The topics that an edge creates at startup."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.topics import TopicRejectedError, create_topics, topics_command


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
