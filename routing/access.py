"""What the router needs from Kafka before it can start a query."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.preflight import check_access


def check_router_access(kafka: Kafka, topics: KafkaTopics) -> None:
    """Check the credentials and ACLs; an unreachable Kafka is not an error.

    The router also writes its input and reads its output, for markers (drain_barrier.py).

    Raises:
        KafkaAccessError: Kafka rejects the client.
    """
    both = [topics.publishes, topics.persisted, topics.shares, topics.router]
    check_access(kafka, read=[*both, topics.subscriptions], write=[*both, topics.states])
