"""Tries a Kafka integration's connection and topic, without Spark."""

from admin.errors import AdminError
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io.integration_topic import IntegrationTopic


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
