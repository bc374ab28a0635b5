"""Keeps a coordinator's records of tenants current, and tells its edges whether any exist, and their publish rates."""

from collections.abc import Callable

from coordinator.services import Answer, Peer, Services
from sluicemq.contracts.link.tenants import (
    FindTwin,
    RepeatTenantRate,
    TenantRateSet,
    TenantsChanged,
    TwinFound,
    WatchTenants,
)
from sluicemq.contracts.tenant_record import KEY_PREFIX, TenantRecords
from sluicemq.kafka_io.batches import Batch


class TenantUpdates:
    """For the event loop."""

    def __init__(self, tenants: TenantRecords, services: Services, has_retained: Callable[[], bool]) -> None:
        """`has_retained`: whether a tenant has retained messages. After a restore, that may be all it has."""
        self._tenants = tenants
        self._services = services
        self._has_retained = has_retained
        self._told: dict[Peer, bool] = {}
        """For each watching edge, whether it was told that tenants exist."""
        services.on_request(RepeatTenantRate, lambda peer, request: self._tell_rate(peer, request.tenant))
        services.on_query(WatchTenants, lambda peer, _query, answer: self._tell_existence(peer, answer))
        services.on_query(
            FindTwin, lambda _peer, query, answer: answer(TwinFound(tenants.twin_of(query.tenant)))
        )
        services.on_close(self._forget)

    def take(self, batch: Batch) -> None:
        """Apply records of `tbmq.sys.state`."""
        for record in batch.records:
            key = record.key() or b""
            if not key.startswith(KEY_PREFIX):
                continue
            if (limited := self._tenants.take(key, record.value())) is not None:
                for peer in self._services.peers.values():
                    self._tell_rate(peer, limited)
        exist = self._exist()
        for peer in [peer for peer, told in self._told.items() if told != exist]:
            self._tell_existence(peer, peer.emit)

    def _exist(self) -> bool:
        return bool(self._tenants.seen or self._tenants.sessions or self._has_retained())

    def _tell_existence(self, peer: Peer, send: Answer) -> None:
        self._told[peer] = self._exist()
        send(TenantsChanged(self._told[peer]))

    def _tell_rate(self, peer: Peer, tenant: str) -> None:
        peer.emit(TenantRateSet(tenant, self._tenants.limits_of(tenant).publish_rate))

    def _forget(self, peer: Peer) -> None:
        self._told.pop(peer, None)
