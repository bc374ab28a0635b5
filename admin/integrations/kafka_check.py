"""Tries a Kafka integration's connection and topic, without Spark."""

from admin.errors import AdminError
from configuration.integrations.kafka import FromKafka, ToKafka
from kafkaio.integration_topic import IntegrationTopic
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka.connection import KafkaConnection
from sluicemq.kafka.errors import KafkaIOError


def check_kafka(table: ToKafka | FromKafka, own: KafkaConnection, prefix: str = DEFAULT_PREFIX) -> str:
    """Return a description of the user's topic. It blocks, and writes nothing.

    Args:
        table: The integration.
        own: SluiceMQ's cluster.
        prefix: That of SluiceMQ's topics, which are refused.

    Raises:
        AdminError: The topic cannot be used.
    """
    try:
        topic = IntegrationTopic(table.connection(own), table.topic)
        topic.check_not_internal(own, prefix)
        topic.check(is_written=isinstance(table, ToKafka))
    except KafkaIOError as error:
        raise AdminError(str(error)) from None
    return str(topic)
