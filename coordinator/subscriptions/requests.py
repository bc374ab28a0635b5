"""Answers the queries of edges about the subscription log, and notifies each of its own subscriptions only (I13)."""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice

from coordinator.logs import Logs
from coordinator.services import Answer, Peer, Services
from coordinator.subscriptions.locations import Location
from coordinator.subscriptions.state import SubscriptionState
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.link.subscriptions import (
    CheckClaim,
    CheckCrowd,
    CheckSubscriptions,
    ClaimChecked,
    CrowdChecked,
    Holder,
    LeftoversRemoved,
    RemoveLeftovers,
    SubscriptionsContradicted,
    key_batches,
)
from sluicemq.contracts.record_sizes import MIN_ROUTES_ROOM
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import encode_headers

_TOMBSTONES = 2_000  # in flight for one node, so that its restart does not block the event loop (I14)
_CREDITS_BYTES = 64 << 10  # of a header, for the routes that nodes add on credit
_CROWD_BYTES = MIN_ROUTES_ROOM - _CREDITS_BYTES  # of one filter's pending routes
_EARLY_SHARE = 0.6  # of those; a rollover from here on often ends before anybody has to wait


class SubscriptionRequests:
    """The coordinator's side of `sluicemq.contracts.link.subscriptions`."""

    def __init__(
        self,
        services: Services,
        logs: Logs,
        state: SubscriptionState,
        when_current: Callable[[Callable[[], None]], None],
        request_table: Callable[[], None],
    ) -> None:
        """`when_current` calls back once `state` has all records that were durable at the time of the call."""
        self._peers = services.peers
        self._logs = logs
        self._state = state
        self._when_current = when_current
        self._request_table = request_table
        services.on_query(CheckClaim, self._check_claim)
        services.on_query(CheckCrowd, self._check_crowd)
        services.on_query(CheckSubscriptions, self._check_subscriptions)
        services.on_query(RemoveLeftovers, self._remove_leftovers)

    def contradicted(self, node: str, keys: list[bytes]) -> None:
        """Notify a node of the subscriptions that it has lost, if this coordinator serves it."""
        if (peer := self._peers.get(node)) is not None:
            for batch in key_batches(dict.fromkeys(keys)):
                peer.emit(SubscriptionsContradicted(batch))

    def _check_claim(self, _peer: Peer, query: CheckClaim, answer: Answer) -> None:
        def check() -> None:
            if is_group(query.filter):
                answer(ClaimChecked(self._state.groups.holder(query.client_id, query.filter)))
                return
            holders = {query.client_id: Holder.CLAIMANT, None: Holder.NOBODY}
            answer(ClaimChecked(holders.get(self._state.claims.holder(query.filter), Holder.OTHER)))

        self._when_current(check)

    def _check_crowd(self, _peer: Peer, query: CheckCrowd, answer: Answer) -> None:
        def check() -> None:
            size = self._state.pending.header_bytes(query.filter)
            if size >= _EARLY_SHARE * _CROWD_BYTES:
                self._request_table()
            answer(CrowdChecked(is_full=size >= _CROWD_BYTES))

        self._when_current(check)

    def _check_subscriptions(self, peer: Peer, query: CheckSubscriptions, answer: Answer) -> None:
        if query.checksums:
            # Paired here, so that a malformed query fails alone and not among all that wait at the barrier (I14).
            expected = list(zip(query.keys, query.checksums, strict=True))
            self._when_current(partial(self._compare, peer.node, expected, answer))
            return
        # No barrier: a contradiction that has not been read yet will be reported when it is.
        state = self._state
        found = ((key, None if key in state.overwritten else state.locations.get(key)) for key in query.keys)
        answer(SubscriptionsContradicted([key for key, at in found if at is None or at.node != peer.node]))

    def _compare(self, node: str, expected: list[tuple[bytes, int]], answer: Answer) -> None:
        has = self._state.locations.has
        differing = [key for key, checksum in expected if not has(key, node, checksum)]
        answer(SubscriptionsContradicted(differing))

    def _remove_leftovers(self, peer: Peer, _query: RemoveLeftovers, answer: Answer) -> None:
        keys = self._state.locations.keys_at(Location(peer.node, is_clean=True))
        self._when_current(partial(self._delete_next, peer, keys, answer))

    def _delete_next(self, peer: Peer, keys: Iterator[bytes], answer: Answer) -> None:
        if peer.is_closed:  # the node may have new clients by now
            return
        batch = list(islice(keys, _TOMBSTONES))
        left = len(batch)

        def written(_: Result) -> None:
            nonlocal left
            left -= 1
            if not left:
                self._delete_next(peer, keys, answer)

        for key in batch:
            stamp = self._state.locations.stamp(key)  # its client may be moving
            self._state.locations.replace(key, None)  # the node needs no notification of these
            self._logs.append(Log.SUBSCRIPTIONS, key, None, encode_headers(stamp.granted_at_ms), written)
        if not batch:
            answer(LeftoversRemoved())
