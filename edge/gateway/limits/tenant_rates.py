"""The publish rates that the clients of each tenant share on this node."""

import logging

from edge.gateway.limits.rate import Rate
from sluicemq.configuration.rates import parse_windows
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.tenants import RepeatTenantRate, TenantRateSet

log = logging.getLogger(__name__)


class TenantRate:
    """A `RateLimit` that can change while connections hold it. It begins without a limit."""

    def __init__(self) -> None:
        self._text: str | None = None
        self._rate = Rate(())

    def change(self, text: str | None) -> None:
        """Start with full buckets, unless the limit is the same. Raises `ValueError`."""
        if text != self._text:
            self._rate = Rate(parse_windows(text) if text else ())
            self._text = text

    def allows(self, now: float) -> bool:
        """See `RateLimit`."""
        return self._rate.allows(now)

    def spend(self, now: float) -> None:
        """See `RateLimit`."""
        self._rate.spend(now)

    def wait(self, now: float) -> float:
        """See `RateLimit`."""
        return self._rate.wait(now)


class TenantRates:
    """Knows only the tenants that have had a client here (I13), and keeps them, so that reconnecting resets nothing."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._rates: dict[str, TenantRate] = {}
        link.listen(TenantRateSet, self._set)
        link.listen(CoordinatorChanged, self._ask_again)

    def of(self, tenant: str) -> TenantRate:
        """Call it before a client asks for its session, so that the limit is known by its CONNACK."""
        if tenant not in self._rates:
            self._rates[tenant] = TenantRate()
            self._link.send(RepeatTenantRate(tenant))
        return self._rates[tenant]

    def _set(self, event: TenantRateSet) -> None:
        if (rate := self._rates.get(event.tenant)) is None:
            return
        try:
            rate.change(event.publish_rate)
        except ValueError as error:
            log.warning("Ignoring the publish rate of the tenant %r: %s", event.tenant, error)

    def _ask_again(self, _: CoordinatorChanged) -> None:
        for tenant in self._rates:
            self._link.send(RepeatTenantRate(tenant))
