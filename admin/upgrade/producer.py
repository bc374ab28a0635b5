"""The upgrade's transactional producer."""

from admin.upgrade.context import Cluster
from sluicemq.kafka_io import KafkaError, KafkaException, Producer
from sluicemq.kafka_io.transactions import fencing_producer

_TIMEOUT_MS = 900_000  # Kafka's default limit; a partition can have many unread session events


def upgrade_producer(cluster: Cluster) -> Producer:
    """Creating it aborts the transaction of a run that was killed. Raises `KafkaException`."""
    transactional_id = f"{cluster.topics.sessions}-upgrade"
    try:
        return fencing_producer(cluster.kafka, transactional_id, timeout_ms=_TIMEOUT_MS)
    except KafkaException as error:
        if error.args[0].code() != KafkaError.INVALID_TRANSACTION_TIMEOUT:
            raise
    return fencing_producer(cluster.kafka, transactional_id)  # the brokers have a lower limit
