"""The subscriptions that a session was resumed with. They apply to the messages queued before that.

Most clients subscribe again right after CONNACK, before their queue is loaded. A replacement with other options must
neither drop nor alter the queued messages [MQTT-3.8.4-4].
"""

from __future__ import annotations

from collections.abc import Mapping

from edge.gateway.subscriptions.local import LocalSubscriptions, Subscriber, Subscription


class Resumption:
    """A snapshot of one client's subscriptions, taken before its CONNACK."""

    __slots__ = ("_queued_end", "_subscriptions")

    def __init__(self, local: LocalSubscriptions[Subscriber], client: Subscriber, queued_end: int) -> None:
        """`queued_end` is an offset in the session's log; all records below it predate the connection."""
        self._subscriptions = {filter: local.holders(filter)[client] for filter in local.filters(client)}
        self._queued_end = queued_end

    def applicable(self, offset: int, current: Mapping[str, Subscription]) -> Mapping[str, Subscription]:
        """The versions of the `current` subscriptions that apply to the message at this offset."""
        if offset >= self._queued_end:
            return current
        return {filter: self._replaced(filter, subscription) for filter, subscription in current.items()}

    def _replaced(self, filter: str, current: Subscription) -> Subscription:
        resumed = self._subscriptions.get(filter, current)
        # A replacement inherits the floors; a subscription made after an UNSUBSCRIBE has its own.
        return resumed if resumed.floors == current.floors else current
