"""The transactional id of a node: its gateway writes under it, and session owners fence it (ADR 10)."""

from sluicemq.contracts.kafka_topics import KafkaTopics


def node_transactional_id(topics: KafkaTopics, node: str) -> str:
    """All incarnations share it, so a restart aborts what its predecessor left open."""
    return f"{topics.sessions}-node-{node}"
