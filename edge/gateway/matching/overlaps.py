"""A message that matches several filters of one client is delivered once (ADR 18). No I/O.

It gets the highest QoS and all subscription identifiers. The router writes consecutive records, one for each filter;
the first serves every client that holds several.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from edge.gateway.matching.local import LocalSubscriptions, Subscription
from sluicemq.contracts.routed_record import Route

_SERVED = ()
_MERGED = [[Subscription(qos, retain_as_published=flag) for flag in (False, True)] for qos in range(3)]


class MergedSubscription(NamedTuple):
    """Several subscriptions of one client, as if they were one."""

    subscription: Subscription
    """The highest QoS [MQTT-3.3.4-2], and Retain As Published if any has it. No Local is already applied."""
    identifiers: tuple[int, ...]
    """The identifiers of all that have one, equal ones too [MQTT-3.3.4-3], [MQTT-3.3.4-4]."""


def together(
    matching: Iterable[Subscription], partition: int, offset: int, *, is_own: bool
) -> MergedSubscription | None:
    """Merge a client's subscriptions that match a message.

    Args:
        matching: The subscriptions.
        partition: The message's partition of `tbmq.msg.all`.
        offset: Its offset.
        is_own: Whether the client itself published it.

    Returns:
        None if each is newer than the message, or excludes it by No Local.
    """
    qos = -1
    as_published = False
    identifiers = []
    for candidate in matching:
        if (is_own and candidate.no_local) or candidate.is_newer_than(partition, offset):  # [MQTT-3.8.3-3]
            continue
        qos = max(qos, candidate.qos)
        as_published |= candidate.retain_as_published
        if candidate.subscription_id is not None:
            identifiers.append(candidate.subscription_id)
    if qos < 0:
        return None
    return MergedSubscription(_MERGED[qos][as_published], tuple(identifiers))


def at_highest_qos(
    merged: MergedSubscription, matching: Iterable[Subscription], *, is_own: bool
) -> MergedSubscription:
    """Add the QoS of subscriptions that are newer than the message: the client may have lowered the others since.

    A persistent session's `SubscriptionHistory` restores their earlier QoS instead.
    """
    qos = max(candidate.qos for candidate in matching if not (is_own and candidate.no_local))
    return MergedSubscription(_MERGED[qos][merged.subscription.retain_as_published], merged.identifiers)


class Overlaps[Subscriber]:
    """Finds the clients that match a message by several filters.

    Records of a source partition arrive in order, so it tracks only the newest such message of each.
    """

    def __init__(
        self, local: LocalSubscriptions[Subscriber], client_id_of: Callable[[Subscriber], str]
    ) -> None:
        self._local = local
        self._client_id_of = client_id_of
        self._newest: dict[int, tuple[int, dict[str, Sequence[Subscription]], int]] = {}

    def take(self, route: Route) -> dict[str, Sequence[Subscription]]:
        """Look up a record that is new for its filter.

        Returns:
            Client id → matching subscriptions, for clients with several. The caller sets () once it has delivered.
        """
        newest = self._newest.get(route.partition)
        if newest is not None and route.offset == newest[0]:
            if newest[2] != self._local.additions:
                self._skip_resumed(route, newest[1])
            return newest[1]  # even if the filter of an earlier record is gone by now
        filters = self._local.matching(route.topic)
        if len(filters) < 2:
            return {}
        several = self._several([self._local.holders(filter) for filter in filters])
        if newest is not None and route.offset < newest[0]:
            return dict.fromkeys(several, _SERVED)
        self._newest[route.partition] = route.offset, several, self._local.additions
        return several

    def _skip_resumed(self, route: Route, several: dict[str, Sequence[Subscription]]) -> None:
        """A session that resumed between two records of a message would get it with each of the rest."""
        by_filter = [self._local.holders(filter) for filter in self._local.matching(route.topic)]
        for client_id, matching in self._several(by_filter).items():
            if sum(not candidate.is_newer_than(route.partition, route.offset) for candidate in matching) > 1:
                several.setdefault(client_id, _SERVED)

    def _several(
        self, by_filter: list[Mapping[Subscriber, Subscription]]
    ) -> dict[str, Sequence[Subscription]]:
        if len(by_filter) == 2 and by_filter[0].keys().isdisjoint(by_filter[1].keys()):
            return {}  # fast path for one subscriber to `#`
        by_filter.sort(key=len)
        once: set[Subscriber] = set()
        twice: set[Subscriber] = set()
        # Set operations keep clients with a single filter cheap.
        for holders in by_filter[:-1]:
            twice |= holders.keys() & once
            once |= holders.keys()
        twice |= by_filter[-1].keys() & once
        return {
            self._client_id_of(subscriber): [
                holders[subscriber] for holders in by_filter if subscriber in holders
            ]
            for subscriber in twice
        }
