"""Counts each tenant's sessions in the whole cluster, for its limit, and records that the tenant exists.

An owner knows only its own partitions. So each writes those counts to `tbmq.sys.state`, and reads the others' there.
It writes before its transaction commits, so that a count is usually known everywhere by the time of the CONNACK.
Simultaneous CONNECTs at several owners can still exceed a limit, as with the cluster's own quota.
"""

import time
from collections.abc import Callable, Mapping

from coordinator.sessions.records import SessionRecords
from sluicemq.contracts import tenant_record
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.formats.mount_points import split_client_id

_CHECK_SECONDS = 5.0  # between corrections of what a failed commit, a lost write or an earlier owner has left


class TenantCensus:
    """For the owner's thread."""

    def __init__(self, tenants: TenantRecords, write: Callable[[bytes, bytes | None], object]) -> None:
        """`write` appends a key and a value, without waiting."""
        self.owned: Mapping[int, SessionRecords] = {}
        """By partition. Set it before each batch."""
        self._tenants = tenants
        self._write = write
        self._check_at = 0.0

    def is_full(self, client_id: str) -> bool:
        """Whether a client's tenant has no room for another session."""
        tenant, _ = split_client_id(client_id)
        limit = self._tenants.limits_of(tenant).sessions
        if limit is None:
            return False
        here = sum(sessions.by_tenant[tenant] for sessions in self.owned.values())
        recorded = self._tenants.sessions.get(tenant, {})
        elsewhere = sum(count for partition, count in recorded.items() if partition not in self.owned)
        return here + elsewhere >= limit

    def report(self) -> None:
        """Write the counts that have changed, and now and then those that are recorded wrongly."""
        now = time.monotonic()
        is_check_due = now >= self._check_at
        if is_check_due:
            self._check_at = now + _CHECK_SECONDS
        for partition, sessions in self.owned.items():
            if not (is_check_due or sessions.tenant_changes):
                continue
            tenants = {tenant for tenant, change in sessions.tenant_changes.items() if change}
            sessions.tenant_changes.clear()
            for tenant in sorted(sessions.by_tenant if is_check_due else tenants):
                if sessions.by_tenant[tenant] and self._is_new(tenant):
                    self._write(*tenant_record.encode_seen(tenant, is_seen=True))
            if is_check_due:
                tenants |= self._wrongly_recorded(partition, sessions)
            for tenant in sorted(tenants):
                self._write(*tenant_record.encode_sessions(tenant, partition, sessions.by_tenant[tenant]))

    def _is_new(self, tenant: str) -> bool:
        # A twin is no tenant: its client is being refused.
        return tenant not in self._tenants.seen and not self._tenants.twin_of(tenant)

    def _wrongly_recorded(self, partition: int, sessions: SessionRecords) -> set[str]:
        recorded = self._tenants.sessions.copy()  # the event loop changes it
        return {
            tenant
            for tenant in recorded.keys() | sessions.by_tenant.keys()
            if recorded.get(tenant, {}).get(partition, 0) != sessions.by_tenant[tenant]
        }
