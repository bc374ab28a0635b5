"""How many topics and partitions a deployment needs."""

from sluicemq.contracts.kafka_topics import KafkaTopics
from tools.reference.markdown import table

_HEADER = ("For", "Topics", "Partitions", "Of these, compacted")


def blocks() -> dict[str, str]:
    """The table, for the default partition counts."""
    names = KafkaTopics()
    needs = {
        "The cluster": names.shared(),
        "Each gateway or coordinator": names.of_node("a"),
        "Each remote edge": names.of_edge("a"),
        "Each persistent APPLICATION": [names.of_application("a")],
        "Each filter that APPLICATIONs share": [names.of_application_share("a")],
        "**A cluster with two gateways**": [*names.shared(), *names.of_node("a"), *names.of_node("b")],
    }
    rows = []
    for what, topics in needs.items():
        compacted = sum(
            topic.partitions for topic in topics if "compact" in topic.config.get("cleanup.policy", "")
        )
        rows.append((what, *map(str, (len(topics), sum(topic.partitions for topic in topics), compacted))))
    return {"topics": table(_HEADER, rows)}
