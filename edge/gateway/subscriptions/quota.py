"""Limits the number, size and shapes of a client's subscriptions. Held filters are never rejected or ended."""

import logging
import time
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from edge.gateway.connections.connection import Connection
from edge.gateway.matching.local import LocalSubscriptions
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.configuration.sections.limits import LimitSection
from sluicemq.contracts.quotas import NEARLY_FULL, SHAPES, SUBSCRIPTION_BYTES, SUBSCRIPTIONS, QuotaUsage, fits
from sluicemq.formats.topics import SHARE_PREFIX, Shape, is_exclusive, parse_exclusive, shape_of
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

_FEW = 8  # filters that are counted anew for each SUBSCRIBE, so that most clients need no memory here
_WILDCARDS = 128  # a shape counts once more for so many, because each is a literal in the router's plan
_SAMPLE = 100  # clients that a report compares; under a tight quota, all may be near it
_LOG_SECONDS = 10.0


@dataclass(slots=True)
class _Totals:
    """The totals of one client's filters."""

    id_bytes: int
    """The client id is part of each subscription's key."""
    count: int = 0
    size: int = 0
    shapes: int = 0
    by_shape: dict[Shape, int] = field(default_factory=dict)

    def change(self, filter: str, step: int) -> None:
        self.count += step
        self.size += step * (len(filter.encode()) + self.id_bytes)
        plain = filter.split("/", 2)[-1] if filter.startswith(SHARE_PREFIX) else filter
        if (shape := shape_of(plain)) is not None and not is_exclusive(filter):
            before = self.by_shape.pop(shape, 0)
            if after := before + step:
                self.by_shape[shape] = after
            if not (before and after):
                self.shapes += step * (1 + len(shape.plus) // _WILDCARDS)


class SubscriptionQuota:
    """For all connections of an edge."""

    def __init__(
        self, limits: LimitSection, local: LocalSubscriptions[Connection], counters: Counters
    ) -> None:
        self._limits = limits
        self._local = local
        self._counters = counters
        self._totals: dict[Connection, _Totals] = {}
        self._nearly_full: set[Connection] = set()
        self._log_throttle = LogThrottle(_LOG_SECONDS)

    def excess(self, connection: Connection, filters: Iterable[str]) -> dict[str, int]:
        """The filters that do not fit, with the reason code for SUBACK. Add the others before the next call."""
        held = self._local.view(connection)
        totals = self._totals_of(connection)
        if connection in self._totals:
            totals = replace(totals, by_shape=dict(totals.by_shape))
        admitted: set[str] = set()
        rejected: dict[str, int] = {}
        for filter in filters:
            both = {filter, parse_exclusive(filter) or filter}  # a claim is held beside its plain filter
            new = [part for part in both if part not in held and part not in admitted]
            shapes = totals.shapes
            for new_filter in new:
                totals.change(new_filter, 1)
            if new and (limit := self._exceeded(connection, totals, has_new_shape=totals.shapes > shapes)):
                for new_filter in new:
                    totals.change(new_filter, -1)
                rejected[filter] = ReasonCode.QUOTA_EXCEEDED
                self._report(connection, filter, limit)
            else:
                admitted.update(new)
        if (held or admitted) and self._warnings(connection, totals):
            self._nearly_full.add(connection)
        return rejected

    def changed(self, connection: Connection, filter: str, step: int) -> None:
        """A new filter has been added to the local subscriptions (1), or one removed (-1)."""
        if len(self._local.view(connection)) <= _FEW:
            self._totals.pop(connection, None)
        elif (totals := self._totals.get(connection)) is not None:
            totals.change(filter, step)
        else:
            self._totals[connection] = self._totals_of(connection)

    def forget(self, connection: Connection) -> None:
        """A connection has ended, and its last SUBSCRIBE has been applied."""
        self._nearly_full.discard(connection)

    def usage(self) -> list[QuotaUsage]:
        """For each of the node's quotas that is nearly full, that of the client that uses the most."""
        found: list[QuotaUsage] = []
        for connection in list(self._nearly_full):
            if warnings := self._warnings(connection, self._totals_of(connection)):
                found += warnings
            else:
                self._nearly_full.remove(connection)
            if len(found) >= _SAMPLE:
                break
        return list({usage.setting: usage for usage in sorted(found, key=lambda usage: usage.used)}.values())

    def _totals_of(self, connection: Connection) -> _Totals:
        if (totals := self._totals.get(connection)) is None:
            totals = _Totals(len(connection.client_id.encode()))
            for filter in self._local.view(connection):
                totals.change(filter, 1)
        return totals

    def _exceeded(self, connection: Connection, totals: _Totals, *, has_new_shape: bool) -> str | None:
        limits = self._limits
        own = connection.max_subscriptions
        if not fits(totals.count, limits.max_subscriptions if own is None else own):
            return SUBSCRIPTIONS if own is None else "the subscription limit of its credentials"
        if not fits(totals.size, limits.max_subscription_bytes):
            return SUBSCRIPTION_BYTES
        return SHAPES if has_new_shape and not fits(totals.shapes, limits.max_filter_shapes) else None

    def _warnings(self, connection: Connection, totals: _Totals) -> list[QuotaUsage]:
        """None for the limit of credentials, which may be just what a device needs."""
        limits = self._limits
        quotas = (
            (
                SUBSCRIPTIONS,
                totals.count,
                limits.max_subscriptions if connection.max_subscriptions is None else 0,
            ),
            (SUBSCRIPTION_BYTES, totals.size, limits.max_subscription_bytes),
            (SHAPES, totals.shapes, limits.max_filter_shapes),
        )
        return [
            QuotaUsage(setting, used, limit, connection.client_id[:80])
            for setting, used, limit in quotas
            if limit and used / limit >= NEARLY_FULL
        ]

    def _report(self, connection: Connection, filter: str, limit: str) -> None:
        self._counters.subscriptions_over_quota += 1
        if self._log_throttle.allows(time.monotonic()):
            log.warning(
                "Rejected the subscription of client %r to %r: it exceeds %s",
                connection.client_id[:200],
                filter[:80],
                limit,
                extra={"client": connection.client_id},
            )
