"""Keeps a coordinator's records of tenants current, and passes their publish rates to its edges."""

from contracts.link.tenants import RepeatTenantRate, TenantRateSet
from contracts.tenant_record import KEY_PREFIX, TenantRecords
from coordinator.services import Peer, Services
from kafkaio.batches import Batch


class TenantUpdates:
    """For the event loop."""

    def __init__(self, tenants: TenantRecords, services: Services) -> None:
        self._tenants = tenants
        self._services = services
        services.on_request(RepeatTenantRate, lambda peer, request: self._tell(peer, request.tenant))

    def take(self, batch: Batch) -> None:
        """Apply records of `tbmq.sys.state`."""
        for record in batch.records:
            key = record.key() or b""
            if not key.startswith(KEY_PREFIX):
                continue
            if (limited := self._tenants.take(key, record.value())) is not None:
                for peer in self._services.peers.values():
                    self._tell(peer, limited)

    def _tell(self, peer: Peer, tenant: str) -> None:
        peer.emit(TenantRateSet(tenant, self._tenants.limits_of(tenant).publish_rate))
