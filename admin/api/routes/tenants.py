"""The tenants of a cluster, and their limits."""

from http import HTTPStatus

from fastapi import APIRouter
from pydantic import BaseModel, ConfigDict, StrictInt

from admin.api.caller import AppServices, Clients, Operator, Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.paging import Limit, Offset, Page, Search, page
from admin.api.path_names import PathName
from admin.tenants import TenantStatus, store_limits, tenants_of
from contracts import tenant_record
from contracts.tenant_record import TenantLimits
from identity.mount_points import typed_mount_point

router = APIRouter(prefix="/tenants", tags=["tenants"])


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
    """List the tenants that have credentials, sessions, retained messages or limits."""
    tenants = tenants_of(clients.view, cluster.states.view, services.credentials.mount_points())
    needle = search.casefold()
    return page([tenant for tenant in tenants if needle in tenant.mount_point.casefold()], offset, limit)


@router.put("/{mount_point}/limits", status_code=HTTPStatus.NO_CONTENT)
def put_tenant_limits(
    mount_point: PathName, given: TenantLimitsModel, _: Operator, cluster: NeedsCluster
) -> None:
    """Replace a tenant's limits. They apply at once, but end no session and delete no message."""
    name = typed_mount_point(mount_point)
    limits = TenantLimits(**given.model_dump())
    store_limits(cluster.settings_log(), name, limits)
    cluster.known_states.take(*tenant_record.encode_limits(name, limits), is_new=True)  # for the next list
