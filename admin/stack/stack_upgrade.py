"""Upgrades a stack's cluster and stores, before any of its components uses them."""

from collections.abc import Callable
from dataclasses import replace

from admin.kafka_errors import admin_errors
from admin.stack.data_folder import DataFolder
from admin.stack.stack_kafka import StackKafka
from admin.upgrade.context import Cluster, Stores
from admin.upgrade.data_folder import router_checkpoint
from sluicemq.contracts.cluster_version import VERSION
from sluicemq.kafka_io.settings_log import SettingsLog
lazy from admin.upgrade.upgrading import upgrade_cluster, upgrade_stores


def upgrade_stack(
    kafka: StackKafka,
    data: DataFolder,
    given: Stores,
    valkey_url: str | None,
    on_event: Callable[[str], None],
) -> None:
    """An ordinary start skips it, because the steps' SQL libraries would stay in the supervisor's memory.

    Args:
        kafka: The stack's Kafka, which has its topics.
        data: Its folder. The databases there are converted even if this run does not use them.
        given: The stores that the options name.
        valkey_url: That of the embedded store, if it runs.
        on_event: Receives the progress.

    Raises:
        AdminError: The upgrade has failed, or was refused.
    """
    with admin_errors():
        version = SettingsLog(kafka.connection, kafka.topics).read().version
    if version == VERSION and data.is_current and given == Stores(given.prefix):
        return
    stores = replace(given, sessions=valkey_url or given.sessions)
    cluster = Cluster(kafka.connection, kafka.topics, stores, router_checkpoint(data.path), kafka.overrides)
    if upgrade_cluster(cluster, on_event):
        on_event(f"The cluster now has version {VERSION}")
    upgrade_stores(Stores(given.prefix, identity=data.identity, statistics=data.statistics), on_event)
    if valkey_url or not data.valkey.exists():  # otherwise a later run has to convert that
        data.note_current()
