"""A cluster's ordering rules, for callers that need nothing else of `SettingsLog`. The errors are the same."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.settings_log import SettingsLog


def read_rules(kafka: Kafka, topics: KafkaTopics) -> OrderingRules:
    """The stored rules; empty if there is no record."""
    return SettingsLog(kafka, topics).read().rules


def propose_rules(kafka: Kafka, topics: KafkaTopics, rules: OrderingRules) -> None:
    """Append rules durably. They apply unless an earlier record exists. Only for a cluster that is being created."""
    SettingsLog(kafka, topics).propose([rules])
