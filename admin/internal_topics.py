"""Has a single broker sync its own topics of offsets and transactions, like those of the cluster."""

from collections.abc import Callable
from contextlib import closing, suppress

from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from admin.kafka_topics import Difference, TopicAdministration
from admin.topic_repair import apply_settings
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.syncing import FLUSH, INTERNAL_TOPICS, SYNCED
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io import KafkaException, TopicPartition
from sluicemq.kafka_io.admin.acls import transaction_error
from sluicemq.kafka_io.clients import new_consumer


@admin_errors()
def internal_differences(administration: TopicAdministration, replication: int = 1) -> list[Difference]:
    """Of those that exist with one replica, if the cluster's topics have no more. A default is good enough."""
    if replication > 1:
        return []
    admin = administration.admin
    differences = []
    for state in admin.describe(set(admin.names()).intersection(INTERNAL_TOPICS)).values():
        wanted = administration.overrides.of(state.name).get(FLUSH, SYNCED)
        found = state.effective.get(FLUSH, wanted)
        if state.replication == 1 and wanted not in ("", found):
            differences.append(Difference(state.name, FLUSH, wanted, found))
    return differences


@admin_errors()
def sync_internal_topics(
    administration: TopicAdministration,
    names: KafkaTopics,
    on_event: Callable[[str], None],
    *,
    is_own_broker: bool = False,
) -> None:
    """Call it before a cluster's first start. Others may rely on the syncing, so it ends only on one's own broker."""
    admin = administration.admin
    if any(state.replication > 1 for state in admin.describe([names.publishes]).values()):
        return
    if not set(admin.names()).issuperset(INTERNAL_TOPICS):  # Kafka creates each at its first use
        transaction_error(admin.connection, f"{names.prefix}.")
        with closing(new_consumer(admin.connection, {})) as consumer, suppress(KafkaException):
            consumer.committed([TopicPartition(names.publishes, 0)], START_SECONDS)
    for difference in internal_differences(administration):
        try:
            with admin_errors():
                if is_own_broker or difference.wanted == SYNCED:
                    apply_settings(admin, [difference])
        except AdminError as error:  # the usual ACLs do not allow it
            on_event(f"Warning: set {FLUSH}={difference.wanted} on {difference.topic}. {error}")
