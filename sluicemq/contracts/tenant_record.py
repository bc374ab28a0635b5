"""What `tbmq.sys.state` holds about tenants. The values are JSON, and a tombstone deletes.

* `tenant/<mount point>`: its limits, written by an administrator.
* `tenant-sessions/<partition>/<mount point>`: its sessions in one partition, written by that partition's owner.
* `tenant-seen/<mount point>`: it has had a session. Its messages may outlast its sessions, for example in another
  client's queue, so only an administrator deletes this.
"""

from contextlib import suppress
from dataclasses import dataclass

from sluicemq.contracts import typed_json
from sluicemq.formats.errors import RecordError

KEY_PREFIX = b"tenant"
_LIMITS, _SESSIONS, _SEEN = "tenant", "tenant-sessions", "tenant-seen"


@dataclass(frozen=True, slots=True)
class TenantLimits:
    """Where a field is None, only the cluster's quotas apply."""

    sessions: int | None = None
    """Connected or not, in the whole cluster."""
    retained: int | None = None
    retained_bytes: int | None = None
    """These two count the retained messages that its clients have published, as the cluster's quota does."""
    publish_rate: str | None = None
    """`count:seconds,count:seconds` for all its clients on one node."""


NO_TENANT_LIMITS = TenantLimits()


def encode_limits(tenant: str, limits: TenantLimits) -> tuple[bytes, bytes | None]:
    """Key and value."""
    return f"{_LIMITS}/{tenant}".encode(), None if limits == NO_TENANT_LIMITS else typed_json.dump(limits)


def encode_sessions(tenant: str, partition: int, count: int) -> tuple[bytes, bytes | None]:
    """Key and value."""
    return f"{_SESSIONS}/{partition}/{tenant}".encode(), b"%d" % count if count else None


def encode_seen(tenant: str, *, is_seen: bool) -> tuple[bytes, bytes | None]:
    """Key and value."""
    return f"{_SEEN}/{tenant}".encode(), b"true" if is_seen else None


class TenantRecords:
    """The current records, given all in order. One thread takes them, and any may read."""

    def __init__(self) -> None:
        self.limits: dict[str, TenantLimits] = {}
        self.sessions: dict[str, dict[int, int]] = {}
        """By tenant and partition. A tenant's counts are replaced as a whole, so a reader can iterate over them."""
        self.seen: set[str] = set()
        self._seen_by_folded: dict[str, str] = {}

    def twin_of(self, tenant: str) -> str:
        """For a tenant that has not been seen, a seen one whose name differs only in case; otherwise empty."""
        return "" if tenant in self.seen else self._seen_by_folded.get(tenant.casefold(), "")

    def limits_of(self, tenant: str) -> TenantLimits:
        """A tenant needs no record."""
        return self.limits.get(tenant, NO_TENANT_LIMITS)

    def take(self, key: bytes, value: bytes | None) -> str | None:
        """Apply a record under `KEY_PREFIX`; a malformed value deletes. Returns the tenant, if these are its limits."""
        kind, _, name = key.decode(errors="replace").partition("/")
        if kind == _LIMITS:
            self._take_limits(name, value)
            return name
        if kind == _SEEN:
            self._take_seen(name, is_seen=value is not None)
        partition, _, tenant = name.partition("/")
        if kind == _SESSIONS and partition.isdecimal():
            self._take_sessions(tenant, int(partition), int(value) if value and value.isdigit() else 0)
        return None

    def _take_limits(self, tenant: str, value: bytes | None) -> None:
        with suppress(RecordError):
            self.limits[tenant] = typed_json.load(TenantLimits, value, "a tenant's limits")
            return
        self.limits.pop(tenant, None)

    def _take_seen(self, tenant: str, *, is_seen: bool) -> None:
        if is_seen:
            self.seen.add(tenant)
            self._seen_by_folded[tenant.casefold()] = tenant
        else:
            self.seen.discard(tenant)
            self._seen_by_folded = {name.casefold(): name for name in self.seen}

    def _take_sessions(self, tenant: str, partition: int, count: int) -> None:
        counts = {**self.sessions.get(tenant, {}), partition: count}
        if any(counts.values()):
            self.sessions[tenant] = counts
        else:
            self.sessions.pop(tenant, None)
