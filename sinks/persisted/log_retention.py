"""Keeps the persisted log for the queues' time to live, which perhaps only the sink has been told."""

import logging
from contextlib import closing

from sluicemq.contracts.topic_overrides import RETENTION
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.topics import configured_overrides, topic_setting
from sluicemq.stores import DEFAULT_LIMITS, Limits
lazy from sluicemq.kafka_io.admin.topic_admin import TopicAdmin

_CONNECT_SECONDS = 10.0

_log = logging.getLogger(__name__)


def extend_retention(kafka: Kafka, topic: str, limits: Limits) -> str | None:
    """Raise the log's retention to a raised time to live. Returns why it could not, with the remedy."""
    if limits.messages is not None or limits.ttl_seconds <= DEFAULT_LIMITS.ttl_seconds:
        return None
    wanted_ms = 1_000 * limits.ttl_seconds
    try:
        if configured_overrides(ttl_seconds=limits.ttl_seconds).of(topic).get(RETENTION) != str(wanted_ms):
            return None  # the operator has chosen this topic's retention, or a longer one for all
        if 0 <= int(topic_setting(kafka, [topic], RETENTION).get(topic, 0)) < wanted_ms:
            with closing(TopicAdmin(kafka, _CONNECT_SECONDS)) as admin:
                admin.configure({topic: {RETENTION: str(wanted_ms)}})
            _log.info("Raised the retention of %s to the time to live, %d s", topic, limits.ttl_seconds)
    except KafkaIOError as error:
        return (
            f"{topic} may not keep long queues for --ttl-seconds ({error}): run `sluicemq topics repair"
            f" --topic-config msg.persisted:{RETENTION}={wanted_ms}`, and let this user read the topic's settings"
        )
    return None
