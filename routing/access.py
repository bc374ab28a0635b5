"""What the router needs from Kafka before it can start a query."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.version_check import check_cluster


def check_router_access(kafka: Kafka, topics: KafkaTopics) -> None:
    """Check the credentials, the ACLs and the cluster's version; an unreachable Kafka is not an error.

    The router also writes its input and reads its output, for markers (drain_barrier.py).

    Raises:
        KafkaAccessError: Kafka rejects the client.
        OtherVersionError: The cluster has another version.
    """
    both = [topics.publishes, topics.persisted, topics.shares, topics.router]
    check_cluster(kafka, topics, read=[*both, topics.subscriptions], write=[*both, topics.states])
