"""The session state that outlives a connection: in-flight QoS 1 and 2 flows in both directions.

It tracks packet identifiers and windows, independently of any encoding or connection. Containers are allocated lazily,
because most sessions are idle.
"""

import math
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from typing import Protocol

from edge.mqtt.errors import LocalProtocolError
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.protocol import MAXIMUM_PACKET_ID


class Inbound(IntEnum):
    """The state of an inbound flow."""

    QOS_1_RECEIVED = 1
    """Waits for ``confirm_publish``."""
    QOS_2_RECEIVED = 2
    """Waits for ``confirm_publish``."""
    QOS_2_CONFIRMED = 3
    """PUBREC is sent; waits for PUBREL."""
    QOS_2_RELEASED = 4
    """PUBREL arrived; waits for ``confirm_release``. Only in sessions that the application persists."""


class InboundFlows:
    """Incomplete flows of messages from the peer."""

    __slots__ = ("_flows", "_inherited")

    def __init__(self) -> None:
        self._flows: dict[int, Inbound] | None = None
        self._inherited: set[int] | None = None

    def __len__(self) -> int:
        return 0 if self._flows is None else len(self._flows)

    @property
    def outstanding(self) -> int:
        """How many count against this connection's Receive Maximum; those of earlier ones do not (section 4.9)."""
        return len(self) - (len(self._inherited) if self._inherited else 0)

    def get(self, packet_id: int) -> Inbound | None:
        """The state of a packet identifier; None if it is free."""
        return None if self._flows is None else self._flows.get(packet_id)

    def repeat(self, packet_id: int) -> None:
        """A message of an earlier connection was sent again on this one."""
        if self._inherited:
            self._inherited.discard(packet_id)

    def put(self, packet_id: int, state: Inbound) -> None:
        """Begin or advance a flow."""
        if self._flows is None:
            self._flows = {}
        self._flows[packet_id] = state

    def finish(self, packet_id: int) -> bool:
        """End a flow: its packet identifier is free.

        Returns:
            Whether its message was sent or resent on this connection.
        """
        if self._flows is not None:
            del self._flows[packet_id]
        if self._inherited and packet_id in self._inherited:
            self._inherited.remove(packet_id)
            return False
        return True

    def inherit(self, earlier: InboundFlows) -> None:
        """Add the flows of earlier connections to those of an open one."""
        flows = {key: state for key, state in (earlier._flows or {}).items() if self.get(key) is None}
        self._flows = flows | (self._flows or {})
        self._inherited = {*flows, *(self._inherited or ())}

    def resume(self) -> None:
        """Carry the flows over to a new connection."""
        self._inherited = set(self._flows) if self._flows else None


@dataclass(slots=True)
class Delivery:
    """A message for one receiver, at QoS 1 or 2."""

    message: OutgoingMessage
    qos: int
    """1 or 2."""
    retain: bool = False
    """The RETAIN flag."""
    subscription_ids: tuple[int, ...] = ()
    """The receiver's identifiers for the subscriptions that matched."""
    offered_at: float = 0.0
    """When it was sent or queued."""
    packet_id: int = 0
    """0 until it is sent for the first time."""
    is_released: bool = False
    """PUBREL was sent: it must not be published again [MQTT-4.3.3-6]."""
    has_slot: bool = False
    """It occupies a slot in this connection's window."""
    is_logged: bool = False
    """The application persists it and chose its packet identifier; PUBREL waits for ``release_delivery``."""
    is_received: bool = False
    """PUBREC arrived for a logged delivery."""


class Gate(Protocol):
    """A throttle on new deliveries, in addition to the window."""

    @property
    def is_open(self) -> bool:
        """Whether a delivery may begin. A closed gate must trigger ``continue_deliveries`` when it reopens."""

    def passed(self) -> None:
        """Count a delivery that has begun."""


class OutboundFlows:
    """Messages to the peer: the in-flight window and its queue.

    Args:
        maximum_queued: How many messages may wait.
        maximum_queued_bytes: How many bytes of topics, payloads and properties may wait.
    """

    __slots__ = (
        "_deliveries",
        "_first_expiry",
        "_gate",
        "_last_id",
        "_maximum_queued",
        "_maximum_queued_bytes",
        "_queue",
        "_queued_bytes",
        "_resend",
        "_reserved",
        "_used",
        "_window",
    )

    def __init__(self, maximum_queued: int, maximum_queued_bytes: int) -> None:
        self._maximum_queued = maximum_queued
        self._maximum_queued_bytes = maximum_queued_bytes
        self._window = 0
        self._gate: Gate | None = None
        self._used = 0
        self._last_id = 0
        self._queued_bytes = 0
        self._first_expiry = math.inf  # no queued message expires earlier
        self._deliveries: dict[int, Delivery] | None = None
        self._reserved: set[int] | None = None
        self._resend: deque[Delivery] | None = None
        self._queue: deque[Delivery] | None = None

    @property
    def in_flight(self) -> int:
        """The number of in-flight deliveries, including those of earlier connections."""
        return 0 if self._deliveries is None else len(self._deliveries)

    @property
    def has_room(self) -> bool:
        """Whether the window has a free slot and the gate is open."""
        return self._used < self._window and (self._gate is None or self._gate.is_open)

    @property
    def window(self) -> int:
        """How many deliveries may be in flight now."""
        return self._window

    @window.setter
    def window(self, size: int) -> None:
        self._window = size

    @property
    def is_window_full(self) -> bool:
        """Whether only an acknowledgement or a wider window makes room."""
        return self._used >= self._window > 0

    def pace(self, gate: Gate) -> None:
        """Throttle new deliveries with a gate. Retransmissions bypass it."""
        self._gate = gate

    @property
    def queued(self) -> int:
        """The number of queued deliveries."""
        return 0 if self._queue is None else len(self._queue)

    @property
    def has_unsent(self) -> bool:
        """Whether any delivery is queued, or waits to be resent."""
        return bool(self._queue or self._resend)

    def unfinished(self) -> Iterator[Delivery]:
        """In-flight deliveries, then queued ones, which have packet identifier 0."""
        yield from (self._deliveries or {}).values()
        yield from self._queue or ()

    def get(self, packet_id: int) -> Delivery | None:
        """The in-flight delivery with this packet identifier."""
        return None if self._deliveries is None else self._deliveries.get(packet_id)

    def begin(self, delivery: Delivery) -> int:
        """Assign a window slot and return the packet identifier; 0 if the delivery must wait [MQTT-3.3.4-9]."""
        if self._used >= self._window:
            return 0
        gate = self._gate
        if gate is not None:
            if not gate.is_open:
                return 0
            gate.passed()
        deliveries = self._deliveries
        if deliveries is None:
            deliveries = self._deliveries = {}
        packet_id = self._last_id + 1
        if packet_id > MAXIMUM_PACKET_ID or packet_id in deliveries or self._reserved:
            packet_id = self._free_id(deliveries)
        self._last_id = packet_id
        deliveries[packet_id] = delivery
        delivery.packet_id = packet_id
        delivery.has_slot = True
        self._used += 1
        return packet_id

    def can_begin_as(self, packet_id: int) -> bool:
        """Whether a delivery may begin and this packet identifier is free."""
        return (
            self.has_room
            and (self._deliveries is None or packet_id not in self._deliveries)
            and (self._reserved is None or packet_id not in self._reserved)
        )

    def begin_as(self, delivery: Delivery, packet_id: int) -> None:
        """Begin a delivery with the caller's packet identifier. Requires ``can_begin_as``."""
        if self._deliveries is None:
            self._deliveries = {}
        self._deliveries[packet_id] = delivery
        delivery.packet_id = packet_id
        delivery.has_slot = True
        self._used += 1
        if self._gate is not None:
            self._gate.passed()

    def _free_id(self, deliveries: dict[int, Delivery]) -> int:
        """The next free packet identifier, wrapping from 65,535 to 1 [MQTT-2.2.1-3]."""
        packet_id = self._last_id
        reserved = self._reserved
        for _ in range(MAXIMUM_PACKET_ID):
            packet_id = packet_id + 1 if packet_id < MAXIMUM_PACKET_ID else 1
            if packet_id not in deliveries and (not reserved or packet_id not in reserved):
                return packet_id
        raise LocalProtocolError("all packet identifiers are in use: wait for acknowledgements")

    def enqueue(self, delivery: Delivery) -> bool:
        """Queue a delivery; False if the queue is full."""
        size = delivery.message.size
        queue = self._queue
        if queue is None:
            queue = self._queue = deque()
        if len(queue) >= self._maximum_queued or self._queued_bytes + size > self._maximum_queued_bytes:
            return False
        queue.append(delivery)
        self._queued_bytes += size
        if (expires_at := delivery.message.expires_at) is not None:
            self._first_expiry = min(self._first_expiry, expires_at)
        return True

    def drop_expired(self, now: float) -> list[Delivery]:
        """Take the expired deliveries out of the queue. It is searched only if it may have any."""
        if self._queue is None or now < self._first_expiry:
            return []
        expired = [delivery for delivery in self._queue if delivery.message.remaining(now) == 0]
        self._queue = deque(delivery for delivery in self._queue if delivery.message.remaining(now) != 0)
        self._queued_bytes -= sum(delivery.message.size for delivery in expired)
        expiries = (delivery.message.expires_at for delivery in self._queue)
        self._first_expiry = min((at for at in expiries if at is not None), default=math.inf)
        return expired

    def complete(self, delivery: Delivery) -> None:
        """Remove an in-flight delivery."""
        if self._deliveries is not None:
            del self._deliveries[delivery.packet_id]
        if delivery.has_slot:
            delivery.has_slot = False
            self._used -= 1

    def next_resend(self) -> Delivery | None:
        """The next delivery of an earlier connection to send again, while there is room."""
        resend = self._resend
        while resend and self._used < self._window:
            delivery = resend.popleft()
            if self.get(delivery.packet_id) is delivery:
                delivery.has_slot = True
                self._used += 1
                return delivery
        return None

    def next_queued(self) -> Delivery | None:
        """Take the first delivery out of the queue, while there is room; ``begin`` it or drop it."""
        queue = self._queue
        if not queue or not self.has_room:
            return None
        delivery = queue.popleft()
        self._queued_bytes -= delivery.message.size
        return delivery

    def reserve(self) -> int:
        """A packet identifier for a SUBSCRIBE or UNSUBSCRIBE."""
        if self._reserved is None:
            self._reserved = set()
        packet_id = self._last_id = self._free_id(self._deliveries or {})
        self._reserved.add(packet_id)
        return packet_id

    def release(self, packet_id: int) -> bool:
        """Give a reserved packet identifier back; False when it was not reserved."""
        if self._reserved is None or packet_id not in self._reserved:
            return False
        self._reserved.remove(packet_id)
        return True

    def resume(self, window: int) -> None:
        """Continue on a new connection, and schedule all in-flight deliveries for resending [MQTT-4.4.0-1]."""
        self._window = window
        self._used = 0
        self._reserved = None
        if self._deliveries:
            for delivery in self._deliveries.values():
                delivery.has_slot = False
            self._resend = deque(self._deliveries.values())


class Session:
    """The in-flight state of both directions.

    Args:
        maximum_queued: How many messages may wait behind the outbound window.
        maximum_queued_bytes: How many bytes of topics, payloads and properties may wait there.
    """

    __slots__ = ("inbound", "outbound")

    def __init__(self, maximum_queued: int, maximum_queued_bytes: int) -> None:
        self.inbound = InboundFlows()
        self.outbound = OutboundFlows(maximum_queued, maximum_queued_bytes)

    def resume(self, window: int) -> None:
        """Continue on a new connection that allows ``window`` in-flight deliveries."""
        self.inbound.resume()
        self.outbound.resume(window)
