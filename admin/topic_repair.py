"""Repairs existing topics: corrects their settings and adds replicas. It never removes a replica or a partition."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence

from admin.clients.outcomes import recorded
from admin.errors import AdminError
from admin.formatting import counted, exact_duration
from admin.kafka_errors import admin_errors
from admin.kafka_topics import Difference
from admin.topic_audit import REPLICATION, TopicAudit, is_marker_retention
from sluicemq.contracts.kafka_topics import COMPRESSION, MIN_IN_SYNC, KafkaTopics
from sluicemq.contracts.record_sizes import RECORD_LIMIT, SEGMENT_LIMIT, required_record_bytes
from sluicemq.contracts.syncing import FLUSH, SYNCED
from sluicemq.contracts.topic_overrides import RETENTION, SEGMENT_AGE
from sluicemq.kafka_io.admin.topic_admin import Assignments, Broker, TopicAdmin

_RETENTION = ("retention.ms", "delete.retention.ms", "min.compaction.lag.ms")


def obstacle(audit: TopicAudit, difference: Difference) -> str | None:
    """Why a difference is not repaired automatically, and what to do; None if it is."""
    topic = difference.topic
    setting = difference.setting
    if setting == "topic":
        return f"{topic} is missing: run `sluicemq topics create`."
    if setting == "partitions":
        return (
            f"{topic} has {difference.found} partitions instead of {difference.wanted}, and changing that would move"
            " keys to other partitions: if it holds nothing you need, delete it and run `sluicemq topics create`."
        )
    if (
        setting in _RETENTION
        and setting not in audit.overrides.of(topic)
        and not is_marker_retention(topic, setting)
    ):
        current = int(audit.found[topic].effective.get(setting, -1))
        if current < 0 or current > int(difference.wanted):
            return (
                f"Lowering {setting} of {topic} would delete records: confirm with --topic-config"
                f" {topic.partition('.')[2]}:{setting}={difference.wanted}, or give {current} there to keep it."
            )
    return None


def is_harmless(audit: TopicAudit, difference: Difference) -> bool:
    """Whether a change needs no decision: it deletes no message, and replaces nothing that an operator has chosen."""
    topic = difference.topic
    setting = difference.setting
    if is_marker_retention(topic, setting) or (setting, difference.wanted) == (FLUSH, SYNCED):
        return True
    if setting in (COMPRESSION, SEGMENT_AGE):
        return setting not in audit.found[topic].config
    if setting not in (RECORD_LIMIT, SEGMENT_LIMIT):
        return False
    size = audit.found[topic].config.get(setting)
    return size is None or int(size) < required_record_bytes(topic, audit.packet_bytes)


def retention_effects(names: KafkaTopics, changes: Iterable[Difference]) -> list[str]:
    """What a new retention of messages means for clients, if the changes have one."""
    return [
        f"Kafka will keep messages for {exact_duration(int(change.wanted) / 1_000)}. What a topic no longer has"
        " cannot be replayed, and is lost to APPLICATIONs, integrations and sinks that have not read it."
        " The session store keeps up to 10,000 messages of each DEVICE's queue for longer."
        for change in changes
        if (change.topic, change.setting) == (names.publishes, RETENTION) and change.wanted.isdecimal()
    ]


def plan_replicas(audit: TopicAudit, brokers: Sequence[Broker]) -> Assignments:
    """New replica lists for the partitions with too few. Existing replicas and preferred leaders stay.

    Raises:
        AdminError: Too few brokers are running.
    """
    current = {
        (state.name, partition): replicas
        for state in audit.found.values()
        for partition, replicas in enumerate(state.replicas)
    }
    planned = {key: list(replicas) for key, replicas in current.items() if len(replicas) < audit.replication}
    if planned and len(brokers) < audit.replication:
        raise AdminError(
            f"A replication factor of {audit.replication} needs as many running brokers, but the cluster has"
            f" {len(brokers)}: start the others, or give a lower --replication-factor."
        )
    load = Counter(broker for replicas in current.values() for broker in replicas)
    for replicas in planned.values():
        while len(replicas) < audit.replication:
            racks = Counter(broker.rack for broker in brokers if broker.id in replicas)
            *_, chosen = min(
                (racks[broker.rack], load[broker.id], broker.id)
                for broker in brokers
                if broker.id not in replicas
            )
            replicas.append(chosen)
            load[chosen] += 1
    return planned


def repair_topics(
    admin: TopicAdmin, audit: TopicAudit, differences: Sequence[Difference], replicas: Assignments
) -> None:
    """Apply the changes, and wait until Kafka has copied the data to new replicas. Safe to interrupt and repeat."""
    topics = counted(len({difference.topic for difference in differences}), "Kafka topic")
    with recorded(f"Repaired {topics}", changes=differences), admin_errors():
        apply_settings(
            admin,
            (
                difference
                for difference in differences
                if difference.setting not in (REPLICATION, MIN_IN_SYNC)
            ),
        )
        admin.reassign(replicas)
        in_sync = [difference for difference in differences if difference.setting == MIN_IN_SYNC]
        if replicas or in_sync:
            admin.await_reassignments(audit.found.keys())
        # Last, because Kafka rejects writes while fewer replicas than this are in sync.
        apply_settings(admin, in_sync)


def apply_settings(admin: TopicAdmin, differences: Iterable[Difference]) -> None:
    """Give these settings their wanted values; other settings of the topics stay."""
    settings: dict[str, dict[str, str]] = defaultdict(dict)
    for difference in differences:
        settings[difference.topic][difference.setting] = difference.wanted
    admin.configure(settings)
