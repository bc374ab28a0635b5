"""The tenants of a cluster, and their limits."""

from http import HTTPStatus
from threading import Lock

from fastapi import APIRouter
from pydantic import BaseModel, ConfigDict, StrictInt

from admin.api.caller import AppServices, Clients, Operator, Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.paging import Limit, Offset, Page, Search, page
from admin.api.path_names import PathName
from admin.api.revisions import Revision
from admin.kafka_errors import admin_errors
from admin.tenants import TenantStatus, store_limits, tenants_of
from sluicemq.contracts import tenant_record
from sluicemq.contracts.tenant_record import TenantLimits
from sluicemq.identity.mount_points import typed_mount_point
from sluicemq.identity.revisions import check_revision, revision_of

router = APIRouter(prefix="/tenants", tags=["tenants"])

_SAVING = Lock()  # Kafka has no conditional write


class TenantLimitsModel(BaseModel):
    """A tenant's limits; where one is null, only the cluster's quotas apply."""

    model_config = ConfigDict(extra="forbid")

    sessions: StrictInt | None = None
    retained: StrictInt | None = None
    retained_bytes: StrictInt | None = None
    publish_rate: str | None = None
    """Publishes of all its clients on each node, as count:seconds, such as `500:1`."""


@router.get("")
def list_tenants(
    _: Viewer,
    clients: Clients,
    cluster: NeedsCluster,
    services: AppServices,
    search: Search = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[TenantStatus]:
    """List the tenants that have had a session, or have credentials, retained messages or limits."""
    tenants = tenants_of(clients.view, cluster.states.view, services.credentials.mount_points())
    needle = search.casefold()
    return page([tenant for tenant in tenants if needle in tenant.mount_point.casefold()], offset, limit)


@router.put("/{mount_point}/limits", status_code=HTTPStatus.NO_CONTENT)
def put_tenant_limits(
    mount_point: PathName,
    given: TenantLimitsModel,
    _: Operator,
    cluster: NeedsCluster,
    revision: Revision = None,
) -> None:
    """Replace a tenant's limits. They apply at once, but end no session and delete no message."""
    name = typed_mount_point(mount_point)
    limits = TenantLimits(**given.model_dump())
    log = cluster.settings_log()
    with _SAVING:
        if revision is not None:
            with admin_errors():
                current = log.read().tenants.limits_of(name)
            check_revision(revision, revision_of(current), f"the limits of {name!r}")
        store_limits(log, name, limits)
    cluster.known_states.take(*tenant_record.encode_limits(name, limits), is_new=True)  # for the next list
