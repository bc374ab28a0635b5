"""The gateway's view of `tbmq.client.subscriptions`: a tail that reads all of it (I2).

Before a publish is appended it passes a `LogBarrier` on this log: the tail must have reached the end offsets as Kafka
gave them after the publish had arrived. Then whoever subscribed, anywhere, before this publish was sent is either in
the router's table or among the fresh routes.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Iterable, Iterator

from contracts import subscription_record
from contracts.errors import RecordError
from contracts.route_table import routes_of
from contracts.subscription_record import NODE_KIND
from contracts.topics import EXCLUSIVE_PREFIX
from coordinator.subscriptions.exclusive_claims import ExclusiveClaims
from coordinator.subscriptions.groups import ShareGroups
from coordinator.subscriptions.pending_routes import PendingRoutes
from kafkaio import Kafka, Message
from kafkaio.batches import last_per_key, offset_of
from kafkaio.records import position_of
from kafkaio.tail import LogTail
from telemetry.counters import Counters

log = logging.getLogger(__name__)


_CLAIM = subscription_record.encode_key("", EXCLUSIVE_PREFIX)


def compact_subscriptions(batches: Iterable[list[Message]]) -> list[Message]:
    """The last record of each subscription, but every record of an exclusive filter: their order decides its holder."""
    claims: list[Message] = []

    def collecting_claims() -> Iterator[list[Message]]:
        for records in batches:
            claims.extend(record for record in records if _CLAIM in (record.key() or b""))
            yield records

    others = [record for record in last_per_key(collecting_claims()) if _CLAIM not in (record.key() or b"")]
    return sorted(others + claims, key=offset_of)


class SubscriptionTail(LogTail):
    """Reads the subscription log from its beginning and keeps up with it."""

    def __init__(
        self, kafka: Kafka, topic: str, partitions: int, node: str, fresh: PendingRoutes, counters: Counters,
        shares: ShareGroups | None = None, ended: Callable[[str, str], None] | None = None,
        claims: ExclusiveClaims | None = None,
    ) -> None:  # fmt: skip
        """Prepare to read.

        Args:
            kafka: Bootstrap servers.
            topic: The subscription log.
            partitions: How many it has.
            node: This gateway.
            fresh: Told of routes.
            counters: The gateway's.
            shares: Told who is in which share group.
            claims: Told who claims exclusive filters.
            ended: Told the client id and filter of subscriptions that end, or whose client is said to be offline or at
                another gateway.
        """
        self._fresh = fresh
        self._node = node
        self._counters = counters
        self._shares = ShareGroups() if shares is None else shares
        self._claims = ExclusiveClaims() if claims is None else claims
        self._ended = ended
        self._own: set[bytes] | None = set()
        super().__init__(kafka, topic, dict.fromkeys(range(partitions), 0), self._take, compact_subscriptions)

    def leftovers(self) -> set[bytes]:
        """Keys of live subscriptions that an earlier life of this node left; ask once, when all of it has been read."""
        own, self._own = self._own or set(), None
        return own

    def _take(self, records: list[Message]) -> None:
        for message in records:
            self._read(*position_of(message), message.key(), message.value())

    def _read(self, partition: int, offset: int, key: bytes | None, value: bytes | None) -> None:
        if value is None:
            self._end(key)
            if self._own is not None and key is not None:
                self._own.discard(key)
            return
        try:
            record = subscription_record.decode(key, value)
        except RecordError as error:
            self._counters.poison_records += 1
            log.warning("subscription record %d:%d is skipped: %s", partition, offset, error)
            self._end(key)  # as if it were gone: compaction removes what stood under its key before
            return
        self._shares.put(record)
        self._claims.read(record.client_id, record.subscribed_filter, record.qos)
        if self._ended is not None and (record.node != self._node or not record.online):
            self._ended(record.client_id, record.subscribed_filter)
        self._fresh.end(record.client_id, record.subscribed_filter)
        for kind, target in routes_of(record):
            self._fresh.add(partition, offset, record.filter, target, kind)
        if self._own is not None and key is not None:
            if record.node == self._node and record.kind == NODE_KIND:  # others outlive a gateway
                self._own.add(key)
            else:
                self._own.discard(key)

    def _end(self, key: bytes | None) -> None:
        with contextlib.suppress(RecordError):
            client_id, filter = subscription_record.decode_key(key)
            self._shares.remove(client_id, filter)
            self._claims.end(client_id, filter)
            self._fresh.end(client_id, filter)
            if self._ended is not None:
                self._ended(client_id, filter)
