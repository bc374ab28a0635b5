"""How an edge learns the publish rates of its clients' tenants."""

from typing import Annotated

import msgspec

from contracts.link.messages import Event, Request


class RepeatTenantRate(Request, frozen=True):
    """Asks for a `TenantRateSet`."""

    tenant: Annotated[str, msgspec.Meta(max_length=255)]


class TenantRateSet(Event, frozen=True):
    """Also sent to every edge when a tenant's limits change."""

    tenant: str
    publish_rate: str | None = None
    """As in `TenantLimits`."""
