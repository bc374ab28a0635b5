"""What each tenant has in a cluster, and its limits."""

from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace

from admin.clients import outcomes
from admin.clients.view import ClusterView
from admin.cluster.drops import MostDropped, most_dropped_of
from admin.cluster.states import StateView
from admin.kafka_errors import admin_errors
from sluicemq.contracts import tenant_record
from sluicemq.contracts.quotas import NEARLY_FULL
from sluicemq.contracts.tenant_record import NO_TENANT_LIMITS, TenantLimits
from sluicemq.formats.mount_points import MountPoint, split_client_id
from sluicemq.formats.topics import SHARE_PREFIX
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.limits import Limits, check_limits, typed_count, typed_value
from sluicemq.identity.revisions import revision_of
from sluicemq.kafka_io.settings_log import SettingsLog

LABELS = {
    "sessions": "sessions",
    "retained": "retained messages",
    "retained_bytes": "retained bytes",
    "publish_rate": "publish rate",
}
"""The fields of `TenantLimits`, as messages name them."""
_COUNTS = ("sessions", "retained", "retained_bytes")
_MAX_COUNT = 1 << 53


@dataclass(frozen=True)
class TenantStatus:
    """One tenant."""

    mount_point: str
    sessions: int
    connected: int
    retained: int
    retained_bytes: int
    """These two count the retained messages that its clients have published."""
    limits: TenantLimits
    warnings: list[str]
    """One for each limit that is nearly reached."""
    revision: int
    """Changes with its limits."""


def tenants_of(view: ClusterView, states: StateView, mount_points: Iterable[str] = ()) -> list[TenantStatus]:
    """Those that have had a session, have retained messages or limits, or are named. Raises `NotReadyError`."""
    with view.reading():
        names = {
            *view.sessions.by_tenant,
            *view.retained.tenants,
            *states.tenants.limits.copy(),
            *states.tenants.seen.copy(),
            *mount_points,
        }
        return [status_of(name, view, states) for name in sorted(names)]


def status_of(name: str, view: ClusterView, states: StateView) -> TenantStatus:
    """Any mount point has one, because a token can name it. Raises `NotReadyError`."""
    with view.reading():
        sessions = view.sessions.by_tenant[name]
        connected = view.sessions.connected_by_tenant[name]
        retained, retained_bytes = view.retained.of_tenant(name)
    limits = states.tenants.limits_of(name)
    warnings = []
    for field, used in zip(_COUNTS, (sessions, retained, retained_bytes), strict=True):
        limit = getattr(limits, field)
        if limit is not None and used >= NEARLY_FULL * limit:
            warnings.append(f"the tenant {name} has {used:,} of {limit:,} {LABELS[field]}")
    return TenantStatus(
        name, sessions, connected, retained, retained_bytes, limits, warnings, revision_of(limits)
    )


def drops_of_tenant(name: str, states: StateView) -> list[MostDropped]:
    """Its clients and share groups among those that each component reports."""
    mount = MountPoint(name)

    def is_of_tenant(receiver: str) -> bool:
        if receiver.startswith(SHARE_PREFIX):
            _group, _, filter = receiver.removeprefix(SHARE_PREFIX).partition("/")
            return mount.own_topic(filter) is not None
        return split_client_id(receiver)[0] == name

    return most_dropped_of(states, is_of_tenant)


def described(limits: TenantLimits) -> list[str]:
    """A phrase for each limit that is set."""
    return [f"{LABELS[field]} {value}" for field, value in asdict(limits).items() if value is not None]


def with_typed_limits(limits: TenantLimits, **texts: str | None) -> TenantLimits:
    """Apply options or form fields. None keeps a limit; an empty text or `none` removes it. Raises `InvalidError`."""
    for field, text in texts.items():
        if text is not None:
            value = typed_count(text, LABELS[field]) if field in _COUNTS else typed_value(text)
            limits = replace(limits, **{field: value})  # type: ignore[arg-type] # each field gets its own type
    return limits


def store_limits(log: SettingsLog, name: str, limits: TenantLimits) -> None:
    """Replace a tenant's limits. Raises `InvalidError` or `AdminError`."""
    check_limits(Limits(publish_rate=limits.publish_rate))
    for field in _COUNTS:
        count = getattr(limits, field)
        if count is not None and not 1 <= count <= _MAX_COUNT:
            raise InvalidError(
                f"the limit on {LABELS[field]} is invalid: give a whole number from 1, or none"
            )
    with (
        outcomes.recorded(f"Changed the limits of the tenant {name}", tenant=name, limits=limits),
        admin_errors(),
    ):
        log.append([tenant_record.encode_limits(name, limits)])


def forget_tenant(log: SettingsLog, tenant: TenantStatus) -> None:
    """Delete a tenant's limits, and the record that it exists. Raises `InvalidError` or `AdminError`."""
    name = tenant.mount_point
    if tenant.sessions or tenant.retained:
        raise InvalidError(
            f"the tenant {name} still has {tenant.sessions:,} sessions and {tenant.retained:,} retained messages: "
            "delete them first"
        )
    records = (
        tenant_record.encode_limits(name, NO_TENANT_LIMITS),
        tenant_record.encode_seen(name, is_seen=False),
    )
    with outcomes.recorded(f"Removed the tenant {name}", tenant=name), admin_errors():
        log.append(records)
