"""The cluster's subscriptions, built from the records of `tbmq.client.subscriptions`. No I/O."""

import logging
from collections.abc import Iterable
from contextlib import suppress
from itertools import chain

from coordinator.subscriptions.baseline import Baseline
from coordinator.subscriptions.groups import ShareGroups
from coordinator.subscriptions.locations import Location, Locations
from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts import subscription_record
from sluicemq.contracts.link.subscriptions import checksum_of
from sluicemq.contracts.route_table import routes_of
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.subscription_record import (
    APPLICATION_KIND,
    CLAIM_KIND,
    DEVICE_KIND,
    HELD,
    NO_STAMP,
    NODE_KIND,
    Stamp,
    SubscriptionRecord,
    node_of_plain_device,
)
from sluicemq.formats.errors import RecordError, TopicError
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, is_exclusive
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of
from sluicemq.kafka_io.recipient_lists import NO_LISTS, RecipientLists
from sluicemq.kafka_io.records import record_headers
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_MOST_LATE = 3  # a claim, its record and a tombstone; reading all headers would slow a start severalfold
_NO_CHECKSUM = -1
_CLAIM = subscription_record.encode_key("", EXCLUSIVE_PREFIX)


class ExclusiveClaims:
    """The holder of each exclusive filter. Every coordinator derives the same from the subscription log.

    A claim is a subscription to `$exclusive/<filter>`, so all claims of a filter are ordered by one partition. The
    first one wins, until its tombstone. The winner then rewrites its record with the QoS `HELD`, which wins
    unconditionally: after compaction, a rejected claim may precede it.
    """

    def __init__(self) -> None:
        self._holders: dict[str, str] = {}

    def __len__(self) -> int:
        return len(self._holders)

    def holder(self, filter: str) -> str | None:
        """A filter's holder, as far as the log has been read."""
        return self._holders.get(filter)

    def read(self, client_id: str, filter: str, qos: int) -> None:
        """Apply a subscription; one that is not exclusive is ignored."""
        if is_exclusive(filter) and (qos >= HELD or filter not in self._holders):
            self._holders[filter] = client_id

    def end(self, client_id: str, filter: str) -> None:
        """Apply a tombstone; that of a rejected claim changes nothing."""
        if self._holders.get(filter) == client_id:
            del self._holders[filter]


def stamp_of(record: Message) -> Stamp:
    """What a record's headers say of its age."""
    try:
        return subscription_record.decode_stamp(record_headers(record))
    except UnicodeDecodeError, SystemError:  # a header's name that is not UTF-8
        return NO_STAMP


def compact_subscriptions(batches: Iterable[list[Message]]) -> list[Message]:
    """The last record of each subscription, and the newer one before it if it is late.

    An exclusive filter keeps all its records, because their order decides its holder.
    """
    kept: list[Message] = []
    latest: dict[bytes, tuple[Message, ...]] = {}
    for record in chain.from_iterable(batches):
        key = record.key() or b""
        if _CLAIM in key:
            kept.append(record)
        else:
            latest[key] = (*latest.get(key, ())[-_MOST_LATE:], record)
    for records in latest.values():
        newest = records[0]
        for record in records[1:]:
            if not (newest.value() and stamp_of(record).precedes(stamp_of(newest))):
                newest = record
        kept += (newest,) if newest is records[-1] else (newest, records[-1])
    return sorted(kept, key=offset_of)


class SubscriptionState:
    """Every structure that is derived from the log."""

    def __init__(self, counters: Counters, lists: RecipientLists = NO_LISTS) -> None:
        self.pending = PendingRoutes(lists)
        self.groups = ShareGroups()
        self.claims = ExclusiveClaims()
        self.locations = Locations()
        self.baseline = Baseline()
        """Set it before the first record."""
        self.overwritten: dict[bytes, SubscriptionRecord] = {}
        """By key, what routing needs of each subscription that a late record has replaced in the log."""
        self._counters = counters

    def apply(
        self, partition: int, offset: int, key: bytes, value: bytes | None, stamp: Stamp = NO_STAMP
    ) -> str | None:
        """Apply the next record; returns the node that loses the subscription by it, if any."""
        self.pending.advance(partition, offset + 1)
        if stamp.precedes(self.locations.stamp(key)):
            self._add_routes_anyway(partition, offset, key, value)
            return self._outlast(partition, offset, key)
        if (restored := self.overwritten.pop(key, None)) is not None:
            for route in routes_of(restored):
                self.pending.release(partition, offset, restored.filter, route)
        if value is None:
            return self._delete(key)
        is_routed = self.baseline.covers(partition, offset)
        if is_routed and node_of_plain_device(value) in self.baseline.gateways and key.isascii():
            return self._move(key, None)  # most of a fleet's log, and nothing else depends on it
        try:
            record = subscription_record.decode(key, value)
        except RecordError as error:
            self._counters.poison_records += 1
            log.warning("Skipping subscription record %d:%d: %s", partition, offset, error)
            return self._delete(key)  # compaction will remove the key's earlier records
        subscribed_filter = record.subscribed_filter
        if not is_routed:
            self.pending.end(record.client_id, subscribed_filter)
            for kind, target in routes_of(record):
                self.pending.add(partition, offset, record.filter, target, kind)
        if subscribed_filter.startswith("$"):  # a share group or a claim
            self.groups.put(record)
            self.claims.read(record.client_id, subscribed_filter, record.qos)
        return self._locate(key, record, checksum_of(value), stamp)

    def _add_routes_anyway(self, partition: int, offset: int, key: bytes, value: bytes | None) -> None:
        """If a record only seems late, because of a wrong clock, its client must still miss nothing."""
        with suppress(RecordError):  # also a tombstone
            record = subscription_record.decode(key, value or b"")
            for kind, target in routes_of(record):
                self.pending.add(partition, offset, record.filter, target, kind)

    def _outlast(self, partition: int, offset: int, key: bytes) -> str | None:
        """Keep a subscription despite a late record: of an earlier connection, or from a former owner or intake.

        The router and compaction do take that record. So messages carry the routes until the subscription's node has
        written it again, however long its link needs for that.
        """
        location = self.locations.get(key)
        if location is None or key in self.overwritten:
            return None
        self.locations.replace(key, location, _NO_CHECKSUM, self.locations.stamp(key))
        client_id, filter = subscription_record.decode_key(key)
        persistent_kind = APPLICATION_KIND if location.is_application else DEVICE_KIND
        kind = NODE_KIND if location.is_clean else persistent_kind
        wanted = Subscription(filter, qos=0 if location.bypasses_log else 1)
        with suppress(TopicError):  # another producer's key, which names no valid group
            record = self.overwritten[key] = record_of(client_id, location.node, wanted, kind)
            for target in routes_of(record):
                self.pending.hold(partition, offset, record.filter, target)
        return location.node

    def _locate(self, key: bytes, record: SubscriptionRecord, checksum: int, stamp: Stamp) -> str | None:
        is_clean = record.kind in (NODE_KIND, CLAIM_KIND)  # neither outlives its node
        bypasses_log = not (is_clean or record.qos or record.share_group)
        is_application = record.kind == APPLICATION_KIND
        location = Location(record.node, is_clean, bypasses_log, is_application) if record.online else None
        return self._move(key, location, checksum, stamp)

    def _delete(self, key: bytes) -> str | None:
        try:
            client_id, filter = subscription_record.decode_key(key)
        except RecordError:
            return None
        self.groups.remove(client_id, filter)
        self.claims.end(client_id, filter)
        self.pending.end(client_id, filter)
        return self._move(key, None)

    def _move(
        self, key: bytes, location: Location | None, checksum: int = 0, stamp: Stamp = NO_STAMP
    ) -> str | None:
        previous = self.locations.replace(key, location, checksum, stamp)
        if location and location.bypasses_log:
            self.pending.bypassing += 1
        if previous and previous.bypasses_log:
            self.pending.bypassing -= 1
        if previous is None or (location is not None and location.node == previous.node):
            return None
        return previous.node
