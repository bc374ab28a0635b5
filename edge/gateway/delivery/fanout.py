"""Delivers each routed record to the local clients that hold its filter.

It drops the router's duplicates (I4) and merges a client's overlapping filters into one copy. An invalid record is
counted and skipped, and a slow client costs bounded memory (I10).
"""

import asyncio
import logging
from array import array
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from operator import attrgetter

from edge.gateway.connections.client_state import value_order_of
from edge.gateway.connections.connection import Connection
from edge.gateway.connections.drop_log import DropLog, count_dropped
from edge.gateway.connections.held_messages import Condition, HeldMessages, Send
from edge.gateway.connections.outgoing import outgoing_message
from edge.gateway.delivery.value_waits import ValueWaits
from edge.gateway.matching.history import DeliveryPath
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.matching.overlaps import Overlaps, at_highest_qos, together
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.retained.order import LiveOrder
from edge.gateway.tracing.tracer import Tracer
from edge.gateway.tracing.tracing import Tracing
from edge.mqtt.errors import LocalProtocolError
from edge.mqtt.events import DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts import probe_record, publish_record, routed_record
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.shared_record import RESERVED, STABLE_SOURCES, RecordHeaders, decode_member, is_group
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.records import record_headers
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_ACCEPTED = (DeliveryOutcome.SENT, DeliveryOutcome.QUEUED)
_SOURCES = 1_024  # a partition of `tbmq.msg.shared` has one at a time
_OFFSETS = range(1 << 63)


class ShareRepeats:
    """Recognizes the records of the shared downlink that a dispatcher's successor writes again.

    It keeps the latest offsets of each stable source: at least as many as a successor repeats, in at most 800 kB. The
    highest offset would not do: a lower one may be new here, if its first write went to another node and failed.
    """

    def __init__(self) -> None:
        self._taken: dict[int, array[int]] = {}

    def is_repeat(self, source: int, offset: int) -> bool:
        """Note a record's id; returns whether this node has had it."""
        taken = self._taken.get(source)
        if taken is None:
            if source not in STABLE_SOURCES:
                return False
            if len(self._taken) == _SOURCES:
                del self._taken[next(iter(self._taken))]
            taken = self._taken[source] = array("q", [-1])
        if offset not in _OFFSETS:
            return False
        if offset > taken[-1]:
            taken.append(offset)
        elif taken[index := bisect_left(taken, offset)] == offset:
            return True
        else:
            taken.insert(index, offset)
        if len(taken) > 2 * RESERVED:
            del taken[:RESERVED]
        return False


class Fanout:
    """Consumes the node's basic and shared downlinks."""

    def __init__(
        self,
        local: LocalSubscriptions[Connection],
        deduplication: DeduplicationOffsets,
        counters: Counters,
        probe_answered: Callable[[ProbeAnswer], None],
        connected: Callable[[str], Connection | None],
        order: LiveOrder[Connection],
        tracing: Tracing,
        value_waits: ValueWaits,
        count_queued: Callable[[OutgoingMessage], None] = lambda _message: None,
    ) -> None:
        """Prepare to deliver.

        Args:
            local: The subscriptions of this node's clients.
            deduplication: Detects the router's duplicates.
            counters: The node's.
            probe_answered: Receives the router's answers to probes.
            connected: Looks up a client's connection.
            order: Keeps retained and live messages from going backwards.
            tracing: The node's.
            value_waits: Keeps a value at QoS 0 behind the queued ones.
            count_queued: Is told of each message that a clean session may keep until its acknowledgement.
        """
        self._order = order
        self._value_waits = value_waits
        self._count_queued = count_queued
        self._connected = connected
        self._share_repeats = ShareRepeats()
        self._overflowed: set[Connection] = set()  # and not yet disconnected
        self._local = local
        self._overlaps: Overlaps[Connection] = Overlaps(local, attrgetter("client_id"))
        self._deduplication = deduplication
        self._counters = counters
        self._probe_answered = probe_answered
        self._loop = asyncio.get_running_loop()
        self._now = 0.0  # when the batch began
        self._headers: RecordHeaders = ()  # of the current record
        self._tracer: Tracer | None = None
        self._tracing = tracing
        self._drops = DropLog(
            "it reads too slowly. Raise MQTT_MAX_UNSENT_BYTES and SLUICEMQ_MAX_TOTAL_UNSENT_BYTES, or use QoS 1"
        )

    def take(self, batch: list[Message]) -> None:
        """Deliver a batch, in order."""
        tracer = self._tracer = self._tracing.active
        self._now = self._loop.time()
        for message in batch:
            if tracer is not None:
                tracer.taking(message)
            try:
                self._take(message.value(), record_headers(message))
            except (RecordError, LocalProtocolError) as error:  # the latter: it cannot be encoded
                self._counters.poison_records += 1
                log.warning(
                    "Downlink record %s:%s is skipped: %s",
                    message.partition(),
                    message.offset(),
                    error,
                    extra={"partition": message.partition(), "offset": message.offset()},
                )

    def _take(self, value: bytes | None, headers: Sequence[tuple[str, bytes | None]]) -> None:
        if probe_record.is_answer(headers):
            answer = probe_record.decode_answer(headers)
            self._deduplication.routed(answer.source_partition, answer.source_offset)
            self._order.reached(answer.source_partition, answer.source_offset)
            self._probe_answered(answer)
            return
        counters = self._counters
        counters.routed_records += 1
        route = routed_record.decode_route(headers)
        self._headers = headers
        if is_group(route.filter):
            self._take_shared(route, value, headers)
            return
        self._deduplication.see(route.partition, route.offset)
        self._order.reached(route.partition, route.offset)
        holders = self._local.holders(route.filter)
        if not holders:
            counters.unwanted_records += 1
            return
        if not self._deduplication.take(route.partition, route.offset, route.filter):
            counters.repeated_records += 1
            return
        record = publish_record.decode(route.topic.encode(), value, headers)
        outgoing = outgoing_message(record, self._now)
        if record.qos:
            self._count_queued(outgoing)
        holders = self._order.admit(
            route.partition, route.offset, route.filter, route.topic, record.retain, holders
        )
        if several := self._overlaps.take(route):
            self._deliver_overlapping(holders, several, route, record, outgoing)
        else:
            partition = route.partition
            offset = route.offset
            for connection, subscription in holders.items():
                if not subscription.is_newer_than(partition, offset):
                    self._deliver(connection, subscription, route, record, outgoing, ())
        self._order.delivered(route.partition, route.offset)

    def _deliver_overlapping(
        self,
        holders: Mapping[Connection, Subscription],
        several: dict[str, Sequence[Subscription]],
        route: Route,
        record: PublishRecord,
        outgoing: OutgoingMessage,
    ) -> None:
        """Deliver where some holders have several matching filters."""
        for connection, subscription in holders.items():
            client_id = connection.client_id
            matching = several.get(client_id)
            if matching is None:
                if not subscription.is_newer_than(route.partition, route.offset):
                    self._deliver(connection, subscription, route, record, outgoing, ())
            elif matching:
                several[client_id] = ()  # skip it in the records of its other filters
                is_own = client_id == record.client_id
                merged = together(matching, route.partition, route.offset, is_own=is_own)
                if merged is None:
                    continue
                if merged.subscription.qos < record.qos and not connection.is_persistent:
                    merged = at_highest_qos(merged, matching, is_own=is_own)
                self._deliver(connection, merged.subscription, route, record, outgoing, merged.identifiers)

    def _take_shared(self, route: Route, value: bytes | None, headers: RecordHeaders) -> None:
        """For one member of a group: at QoS 0, or at any QoS in a cluster without a session store."""
        if self._share_repeats.is_repeat(route.partition, route.offset):
            self._counters.repeated_records += 1
            return
        member = decode_member(headers)
        record = publish_record.decode(route.topic.encode(), value, headers)
        connection = self._connected(member)
        subscription = None if connection is None else self._local.holders(route.filter).get(connection)
        if connection is not None and subscription is not None:
            if connection.feed is not None and subscription.qos and record.qos:
                subscription = replace(subscription, qos=0)  # as it was when the dispatcher chose this path
            message = outgoing_message(record, self._now, route.filter)
            self._count_queued(message)
            self._deliver(connection, subscription, route, record, message, ())
        elif record.qos:
            self._counters.drop("dropped_disconnected", member)
        else:
            self._counters.unwanted_records += 1

    def _deliver(
        self,
        connection: Connection,
        subscription: Subscription,
        route: Route,
        record: PublishRecord,
        outgoing: OutgoingMessage,
        ids: tuple[int, ...],
    ) -> None:
        """Send one client its copy; `ids` are the identifiers of its other matching subscriptions."""
        if subscription.no_local and connection.client_id == record.client_id:
            return  # [MQTT-3.8.3-3]
        is_due = None
        if connection.is_persistent and record.qos:
            is_left_to_log = subscription.qos > 0
            if (history := connection.history) is not None and not is_group(route.filter):
                is_own = connection.client_id == record.client_id
                current = self._local.counting(connection, route.topic, route.filter)
                earlier = history.applicable(
                    route, self._headers, current, is_own=is_own, path=DeliveryPath.DOWNLINK
                )
                merged = together(earlier.values(), route.partition, route.offset, is_own=is_own)
                subscription, ids = merged or (subscription, ids)
                is_left_to_log = merged is None or subscription.qos > 0
                is_due = history.awaited_write()
            if is_left_to_log:
                if record.retain and not is_group(route.filter):
                    value_order_of(connection).leave(route.partition, route.offset)
                return
        qos = min(record.qos, subscription.qos)
        move = connection.move
        if (
            move is not None
            and not is_group(route.filter)
            and move.is_newer_than(route.partition, route.offset)
        ):
            return
        if not qos and connection.outflow is not None and connection.core.withholds(record.topic):
            self._counters.drop("dropped_denied", connection.client_id)
            if self._tracer is not None:
                self._tracer.passed_over(connection, "denied")
            return  # the core would drop it too, but only after it has used up the rate
        if not qos and connection.is_slow:
            self._counters.drop("dropped_slow", connection.client_id)
            self._drops.dropped(connection.client_id)
            if self._tracer is not None:
                self._tracer.passed_over(connection, "slow")
            return
        outflow = None if qos else connection.outflow
        if outflow is not None and outgoing.remaining(self._now) != 0 and not outflow.take():
            self._counters.drop("dropped_over_rate", connection.client_id)
            if self._tracer is not None:
                self._tracer.passed_over(connection, "rate")
            return
        retain = record.retain and subscription.retain_as_published  # [MQTT-3.3.1-12], [MQTT-3.3.1-13]
        identifier = subscription.subscription_id
        if identifier is not None:
            ids = (identifier, *ids)
        # Only a client that queues this topic's messages can get its values out of order.
        may_overtake = record.retain and not qos and (subscription.qos > 0 or connection.history is not None)
        if (may_overtake or is_due or connection.held_messages) and not is_group(route.filter):
            if may_overtake:
                is_due = _both(is_due, self._value_waits.condition(connection, route))
            is_value = record.retain and not qos
            send = partial(
                self._send_held, connection, outgoing, qos, retain, ids, route if is_value else None
            )
            if self._hold(connection, route, outgoing.size, send, qos=qos, is_value=is_value, is_due=is_due):
                outcome = DeliveryOutcome.QUEUED
            elif is_value and self._is_outdated(connection, route):
                return
            else:
                outcome = connection.core.deliver(outgoing, qos, retain, ids, self._now)
        else:
            outcome = connection.core.deliver(outgoing, qos, retain, ids, self._now)
        if self._tracer is not None:
            self._tracer.delivered(connection, outgoing, qos, outcome)
        if outcome in _ACCEPTED:
            self._counters.deliveries += 1
            connection.changed()
        else:
            self._dropped(connection, outcome)

    def _hold(
        self,
        connection: Connection,
        route: Route,
        size: int,
        send: Send,
        *,
        qos: int,
        is_value: bool,
        is_due: Condition | None,
    ) -> bool:
        if connection.held_messages is None:
            if is_due is None or is_due():
                return False
            connection.held_messages = HeldMessages(connection.core.limits)
        filters = self._local.matching(route.topic)
        return connection.held_messages.hold(
            route, filters, size, send, qos=qos, is_value=is_value, is_due=is_due
        )

    def _is_outdated(self, connection: Connection, value: Route) -> bool:
        """Whether the session's log may have sent a newer value than this one at QoS 0."""
        if (order := connection.value_order) is None:
            return False
        if order.is_too_late(value.partition, value.offset):
            self._counters.drop("dropped_slow", connection.client_id)
            return True
        return order.is_replaced(value.topic, value.partition, value.offset)

    def _send_held(
        self,
        connection: Connection,
        outgoing: OutgoingMessage,
        qos: int,
        retain: bool,
        ids: tuple[int, ...],
        value: Route | None,
    ) -> None:
        if value is not None and self._is_outdated(connection, value):
            return
        try:
            outcome = connection.core.deliver(outgoing, qos, retain, ids, self._loop.time())
        except LocalProtocolError as error:
            self._counters.poison_records += 1
            log.warning("Skipping a message of %r: %s", outgoing.topic[:80], error)
            return
        if outcome in _ACCEPTED:
            connection.changed()
        else:
            self._dropped(connection, outcome)

    def _dropped(self, connection: Connection, outcome: DeliveryOutcome) -> None:
        count_dropped(self._counters, outcome, connection.client_id)
        if outcome is DeliveryOutcome.DROPPED_QUEUE_FULL and connection not in self._overflowed:
            # Dropping it would break the QoS guarantee silently, so end the session.
            self._overflowed.add(connection)
            self._loop.call_soon(self._overflowed.discard, connection)
            self._counters.disconnected_slow += 1
            log.warning(
                "Disconnecting client %s: its message queue is full",
                connection.client_id,
                extra={"client": connection.client_id},
            )
            connection.disconnect_soon(ReasonCode.QUOTA_EXCEEDED)


def _both(first: Condition | None, second: Condition | None) -> Condition | None:
    return (lambda: first() and second()) if first and second else first or second
