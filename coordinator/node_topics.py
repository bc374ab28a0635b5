"""The definitions of any gateway's Kafka topics, for the roles that write to them."""

from collections.abc import Callable
from functools import lru_cache

from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics


@lru_cache(maxsize=4_096)
def node_topic(topics: KafkaTopics, node: str, name_of: Callable[[KafkaTopics, str], str]) -> KafkaTopic:
    """One of a node's topics, selected by the method that names it, such as `KafkaTopics.disconnects`."""
    name = name_of(topics, node)
    return next(topic for topic in topics.of_edge(node) if topic.name == name)
