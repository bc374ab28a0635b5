"""Reading, writing and administering Kafka: the only package that imports a Kafka client library.

It takes its connections from `sluicemq.kafka_config`, which has no client. The client classes are exported for type
annotations. Construct clients with `sluicemq.kafka_io.clients`.
"""

from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.cimpl import NewTopic

from sluicemq.kafka_config.connection import Kafka, KafkaConnection

__all__ = [
    "OFFSET_BEGINNING",
    "OFFSET_END",
    "Consumer",
    "Kafka",
    "KafkaConnection",
    "KafkaError",
    "KafkaException",
    "Message",
    "NewTopic",
    "Producer",
    "TopicPartition",
]
