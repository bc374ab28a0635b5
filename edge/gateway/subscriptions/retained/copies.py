"""Sends retained messages to one connection as fast as its window, socket and rate limit allow (I10)."""

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import islice

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.drop_log import count_dropped
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.retained.order import Decision, Kind
from edge.gateway.subscriptions.retained.reading import Paging, Reading
from edge.mqtt.errors import LocalProtocolError
from edge.mqtt.events import DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.states import State
from sluicemq.contracts.link.retained import RetainedCopy
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_BATCH = 100  # copies per event loop iteration: about a millisecond
_BATCH_BYTES = 256 << 10  # payloads stay in memory until the iteration ends, whatever the socket accepts
_PREFETCHED_READS = 4


class Copies:
    """A connection's acknowledged reads, sent one after the other."""

    def __init__(
        self,
        connection: Connection,
        paging: Paging,
        local: LocalSubscriptions[Connection],
        counters: Counters,
        request_probe: Callable[[], None],
    ) -> None:
        self._connection = connection
        self._local = local
        self._counters = counters
        self._order = paging.order
        self._is_remote = paging.link.is_remote
        self._request_probe = request_probe
        self._loop = asyncio.get_running_loop()
        self._readings: deque[Reading] = deque()
        self._is_scheduled = self._awaits_downlink = False

    def __len__(self) -> int:
        return len(self._readings)

    def add(self, reading: Reading) -> None:
        """Send a read's copies after the earlier ones, and close it."""
        self._readings.append(reading)
        self._connection.wants_more = self.pump
        self.pump()

    def close(self) -> None:
        """Send nothing more."""
        self._connection.wants_more = None
        while self._readings:
            self._readings.popleft().close()

    def pump(self) -> None:
        """Send what there is room for."""
        if self._connection.core.state is not State.CONNECTED:
            self.close()
        if not self._is_scheduled and not self._awaits_downlink and self._send_batch():
            self._connection.changed()
            if self._is_remote and self._order.floors:  # no periodic probe would release them
                self._request_probe()
        for reading in islice(self._readings, _PREFETCHED_READS):
            reading.prefetch()
        if not self._readings:
            self._connection.wants_more = None

    def _send_batch(self) -> int:
        size = sent = 0
        while self._readings:
            reading = self._readings[0]
            if reading.is_done:
                self._readings.popleft().close()
                self._connection.changed()  # its packets may be waiting for this read
                continue
            found = reading.peek()
            if found is None or not self._send(reading, *found):
                break
            reading.advance()
            sent += 1
            size += found[1].size
            if sent >= _BATCH or size >= _BATCH_BYTES:
                self._is_scheduled = True
                self._connection.changed()  # flush first, so that the next batch sees the socket's back-pressure
                self._loop.call_soon(self._resume)
                break
        return sent

    def _resume(self) -> None:
        self._is_scheduled = self._awaits_downlink = False
        self.pump()

    def _send(self, reading: Reading, copy: RetainedCopy, message: OutgoingMessage) -> bool:
        """Send or skip a copy; False if it has to wait."""
        connection = self._connection
        lookup = reading.lookups[copy.index]
        subscription = self._local.holders(lookup.filter).get(connection)
        if subscription is None or lookup.holder.connection is None or connection.core.withholds(copy.topic):
            return True
        kind = Kind.NEW if lookup.is_new else Kind.AGAIN
        position = (copy.partition, copy.offset)
        if connection.is_persistent and not subscription.is_newer_than(*position):
            # Older messages could follow it on the session's next connection. And its own record in the downlink
            # proves no delivery: that may have been left to the log.
            kind = Kind.AGAIN
        others = {}
        if len(self._local.view(connection)) > 1:
            matching = self._local.counting(connection, copy.topic, lookup.filter)
            others = {name: other for name, other in matching.items() if name not in reading.new_filters}
            others.pop(lookup.filter, None)
        predates = subscription.is_newer_than
        if (move := connection.move) is not None:
            predates = move.on_downlink(subscription).is_newer_than
            others = {name: move.on_downlink(other) for name, other in others.items()}
        decision = self._order.decide(
            kind,
            connection,
            lookup.since,
            lookup.filter,
            copy.topic,
            *position,
            predates,
            others,
            copy.moved_to,
        )
        if decision is Decision.WAIT:
            self._awaits_downlink = True
            self._order.when_decided(*position, self._resume)
            self._request_probe()
            return False
        if decision is Decision.SKIP:
            return True
        qos = min(copy.qos, subscription.qos)
        if connection.is_congested or (qos and not connection.core.has_room):
            return False
        if not qos and connection.outflow is not None:  # the core applies the rate limit to QoS 1 and 2
            if not connection.outflow.is_open:
                return False
            connection.outflow.passed()
        send = partial(self._deliver, subscription, message, qos)
        held = connection.held_messages
        is_held = held and held.hold_copy(copy.topic, *position, send)
        is_on_its_way = is_held or send()
        if is_on_its_way and kind is Kind.NEW:
            self._order.sent(connection, copy.topic, *position)
        return True

    def _deliver(self, subscription: Subscription, message: OutgoingMessage, qos: int) -> bool:
        identifier = subscription.subscription_id
        now = self._loop.time()
        try:
            # A copy has RETAIN=1 regardless of Retain As Published [MQTT-3.3.1-8] of 3.1.1.
            outcome = self._connection.core.deliver(
                message,
                qos,
                True,
                () if identifier is None else (identifier,),  # [MQTT-3.3.4-3]
                now,
            )
        except LocalProtocolError as error:
            self._counters.poison_records += 1
            log.warning("Skipping the retained message of %r: %s", message.topic[:80], error)
            return False
        if outcome not in (DeliveryOutcome.SENT, DeliveryOutcome.QUEUED):
            count_dropped(self._counters, outcome, self._connection.client_id)
            return False
        self._counters.retained_copies += 1
        return True
