"""Route dependencies on optional configuration."""

from typing import Annotated

from fastapi import Depends

from admin.api.caller import AppServices
from admin.cluster.cluster import ObservedCluster
from admin.errors import NotConfiguredError
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import MessageStore


def cluster(services: AppServices) -> ObservedCluster:
    """Return the observed cluster.

    Raises:
        NotConfiguredError: Kafka is not configured.
    """
    if services.cluster is None:
        raise NotConfiguredError(
            "Kafka is not configured: start `sluicemq admin` with --kafka, or set TB_KAFKA_SERVERS"
        )
    return services.cluster


NeedsCluster = Annotated[ObservedCluster, Depends(cluster)]


def statistics(found: NeedsCluster) -> StatisticsStore:
    """Return the statistics store.

    Raises:
        NotConfiguredError: The store is not configured.
        StoreError: The store is unavailable.
    """
    if not found.sinks.has_statistics:
        raise NotConfiguredError(
            "no statistics store: start `sluicemq admin` with --statistics-store, or set SLUICEMQ_STATISTICS_STORE"
        )
    return found.sinks.statistics()


NeedsStatistics = Annotated[StatisticsStore, Depends(statistics)]


def message_store(found: NeedsCluster) -> MessageStore:
    """Return the message store.

    Raises:
        NotConfiguredError: The store is not configured.
        StoreError: The store is unavailable.
    """
    if not found.sinks.has_messages:
        raise NotConfiguredError(
            "no message store: start `sluicemq up` or `sluicemq admin` with --message-store, "
            "or set SLUICEMQ_MESSAGE_STORE"
        )
    return found.sinks.messages()


NeedsMessageStore = Annotated[MessageStore, Depends(message_store)]
