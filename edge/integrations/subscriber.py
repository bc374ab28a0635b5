"""Subscribes to a broker, so that a filter which it refuses affects no other."""

import asyncio
from collections.abc import Iterable, Sequence
from typing import NoReturn

from edge.integrations.connection import Connection, reason_text
from edge.integrations.errors import ConnectionEndedError, IntegrationError
from edge.integrations.refusals import may_concern_filter
from edge.mqtt.packets import Subscription
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.telemetry.integrations import FILTER, IntegrationStats

_FILTERS_PER_PACKET = 8  # AWS IoT Core closes the connection on more
_SECONDS_PER_PACKET = 0.25  # Azure Event Grid allows five a second
_FIRST_RETRY, _LONGEST_RETRY = 5.0, 45.0  # seconds
_LONGEST_COSTLY_RETRY = 240.0  # of a filter on which the broker closes the connection


class Subscriber:
    """It outlives connections. The coroutines raise `IntegrationError` when theirs ends."""

    def __init__(self, subscriptions: Iterable[Subscription], stats: IntegrationStats) -> None:
        self._subscriptions = list(subscriptions)
        self._stats = stats
        self.has_subscribed = False
        """Whether any filter has ever been granted."""
        self._doubtful: set[str] = set()
        """They were unanswered together when a connection ended, and are now sent one by one."""
        self._retry_at: dict[str, float] = {}
        self._pauses: dict[str, float] = {}

    async def subscribe(self, connection: Connection) -> None:
        """Send all filters but those that wait for `retry`."""
        wanted = [
            subscription for subscription in self._subscriptions if subscription.filter not in self._retry_at
        ]
        packets = _packets(
            [subscription for subscription in wanted if subscription.filter not in self._doubtful]
        )
        packets += [[subscription] for subscription in wanted if subscription.filter in self._doubtful]
        for number, packet in enumerate(packets):
            await asyncio.sleep(_SECONDS_PER_PACKET if number else 0)
            await self._send(connection, packet)

    async def retry(self, connection: Connection) -> NoReturn:
        """Keep trying the refused filters."""
        while self._retry_at:
            filter = min(self._retry_at, key=self._retry_at.__getitem__)
            seconds = self._retry_at[filter] - asyncio.get_running_loop().time()
            await asyncio.sleep(max(seconds, _SECONDS_PER_PACKET))
            await self._send(
                connection,
                [subscription for subscription in self._subscriptions if subscription.filter == filter],
            )
        while True:
            await asyncio.Future()

    async def _send(self, connection: Connection, packet: Sequence[Subscription]) -> None:
        connection.raise_if_ended()
        try:
            codes = await connection.subscribe(packet)
        except ConnectionEndedError as error:
            if may_concern_filter(error.reason_code):
                error.may_be_refusal = True
                if len(packet) == 1:
                    self._refused(packet[0].filter, str(error), _LONGEST_COSTLY_RETRY)
                self._doubtful.update(subscription.filter for subscription in packet)
            raise
        for wanted, code in zip(packet, codes, strict=False):
            self._doubtful.discard(wanted.filter)
            if reason := _refusal(wanted, code):
                self._refused(wanted.filter, f"{connection.name} {reason}", _LONGEST_RETRY)
                continue
            self.has_subscribed = True
            if self._retry_at.pop(wanted.filter, None) is not None:
                del self._pauses[wanted.filter]
                self._stats.allowed(FILTER, wanted.filter)

    def _refused(self, filter: str, reason: str, longest_pause: float) -> None:
        unbounded_pause = 2 * self._pauses[filter] if filter in self._pauses else _FIRST_RETRY
        pause = min(unbounded_pause, longest_pause)
        self._pauses[filter] = pause
        self._retry_at[filter] = asyncio.get_running_loop().time() + pause
        self._stats.refused(FILTER, filter, reason)


async def require(connection: Connection, subscriptions: Sequence[Subscription]) -> None:
    """Subscribe; raises `IntegrationError` unless each filter gets its QoS."""
    for number, packet in enumerate(_packets(subscriptions)):
        await asyncio.sleep(_SECONDS_PER_PACKET if number else 0)
        for wanted, code in zip(packet, await connection.subscribe(packet), strict=False):
            if reason := _refusal(wanted, code):
                raise IntegrationError(f"{connection.name} {reason} for the filter {wanted.filter!r}")


def _packets(subscriptions: Sequence[Subscription]) -> list[Sequence[Subscription]]:
    starts = range(0, len(subscriptions), _FILTERS_PER_PACKET)
    return [subscriptions[start : start + _FILTERS_PER_PACKET] for start in starts]


def _refusal(wanted: Subscription, code: int) -> str | None:
    if wanted.qos <= code <= ReasonCode.GRANTED_QOS_2:
        return None
    return f"answered {reason_text(code)}" if code else "grants only QoS 0"
