"""Creates the shared topics that an older cluster lacks, and corrects the settings that later releases have added."""

from admin.errors import AdminError
from admin.formatting import counted
from admin.internal_topics import sync_internal_topics
from admin.kafka_errors import admin_errors
from admin.kafka_topics import topic_administration
from admin.topic_audit import TopicAudit, shared_topics
from admin.topic_repair import apply_settings, is_harmless
from admin.upgrade.context import Cluster, Progress


def complete_topics(cluster: Cluster, progress: Progress) -> None:
    """It changes no retention, and no number of partitions or replicas."""
    topics = cluster.topics
    with topic_administration(cluster.kafka, cluster.overrides) as administration:
        found = administration.states(topics)
        if topics.publishes not in found:
            raise AdminError(
                f"Kafka has no topic {topics.publishes}: run `sluicemq topics create` with your original options."
            )
        wanted = shared_topics(topics, found)
        for name in administration.create(wanted):
            progress(f"Created {name}")
        sync_internal_topics(administration, topics, progress)
        audit = TopicAudit(topics, found, administration.overrides)
        differences = audit.differences(topic for topic in wanted if topic.name in found)
        changes = [difference for difference in differences if is_harmless(audit, difference)]
        if not changes:
            return
        try:
            with admin_errors():
                apply_settings(administration.admin, changes)
        except AdminError as error:  # the usual ACLs do not allow it, and the cluster runs without
            progress(
                f"Warning: some settings are unchanged; run `sluicemq topics repair` afterwards. {error}"
            )
        else:
            progress(f"Changed {counted(len(changes), 'setting')}")
