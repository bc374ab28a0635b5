"""Rejects an administrator's message for which the nodes report no room.

Their reports are seconds old. A retained message that passes here still meets the quota in its coordinator.
"""

from admin.clients.administered import AdministeredClients
from admin.clients.errors import ConflictError
from admin.clients.publishing import due_in
from admin.cluster.cluster import ObservedCluster
from admin.cluster.quotas import describe, nearly_full
from admin.errors import KafkaUnavailableError
from sluicemq.contracts import quotas
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_view import charged_bytes


def check_room(record: PublishRecord, clients: AdministeredClients, cluster: ObservedCluster | None) -> None:
    """Raise `ConflictError` if a delayed message, or a retained one on a new topic, would exceed a quota."""
    topic, seconds = due_in(record.topic)
    if cluster is None or not (seconds or (record.retain and record.payload)):
        return
    try:
        reported = nearly_full(cluster.states.view)
    except KafkaUnavailableError:  # publishing reports that
        return
    settings = (quotas.DELAYED, quotas.DELAYED_BYTES) if seconds else (quotas.RETAINED, quotas.RETAINED_BYTES)
    for setting, amount in zip(settings, (1, charged_bytes(record)), strict=True):
        usage = reported.get(setting)
        if usage and usage.used + amount > usage.limit and (seconds or not _is_retained(topic, clients)):
            raise ConflictError(describe(usage))


def _is_retained(topic: str, clients: AdministeredClients) -> bool:
    with clients.view.reading() as view:
        return view.retained.get(topic) is not None
