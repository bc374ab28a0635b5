"""What both writers of `tbmq.msg.inbox` ask Kafka before they publish."""

from contracts.kafka_topics import KafkaTopics
from contracts.record_sizes import packet_limit
from kafkaio import Kafka
from kafkaio.preflight import check_access
from kafkaio.record_limits import record_limit
from routing.routes.kafka import RouteLog
from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES, MAX_ROUTED_RECORD_BYTES


def check_inbox(kafka: Kafka, topics: KafkaTopics) -> int:
    """Check that the inbox exists and may be written; return the largest message in bytes.

    Raises:
        KafkaIOError, RouteTableError: It cannot be written.
    """
    check_access(kafka, write=[topics.inbox])
    RouteLog(kafka, topics.inbox).partitions()
    return packet_limit(
        record_limit(kafka, topics.inbox) - MAX_ROUTED_RECORD_BYTES + MAX_PUBLISH_RECORD_BYTES
    )
