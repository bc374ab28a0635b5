"""How an edge learns whether there are tenants, and the publish rates of its clients' tenants."""

from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request


class RepeatTenantRate(Request, frozen=True):
    """Asks for a `TenantRateSet`."""

    tenant: Annotated[str, msgspec.Meta(max_length=255)]


class TenantRateSet(Event, frozen=True):
    """Also sent to every edge when a tenant's limits change."""

    tenant: str
    publish_rate: str | None = None
    """As in `TenantLimits`."""


class TenantsChanged(Event, frozen=True):
    """Whether the cluster has tenants."""

    exist: bool = False


class WatchTenants(Query[TenantsChanged], frozen=True):
    """The edge also gets a `TenantsChanged` at each later change."""


class TwinFound(Event, frozen=True):
    """The tenant whose mount point differs only in case; empty if there is none, or the one asked for is known too."""

    twin: str = ""


class FindTwin(Query[TwinFound], frozen=True):
    """Sent before the first client of a token's or a service's mount point asks for its session."""

    tenant: Annotated[str, msgspec.Meta(max_length=255)]
