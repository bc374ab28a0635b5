"""Turns what happens to traced messages and clients into steps.

A step is written once for all traces, and never has a payload or a password.
"""

import itertools
import secrets
import time
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple, Protocol

from cachetools import FIFOCache

from edge.mqtt.events import ConnectionEnded, DeliveryCompleted, DeliveryOutcome
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import Connect, Publish
from edge.mqtt.reason_codes import FAILURE, code_name
from edge.mqtt.server import ServerConnection
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.trace_record import TraceSwitch
from sluicemq.contracts.wall_clock import correction_ms
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message as KafkaMessage
from sluicemq.kafka_io.records import position_of, record_headers

MAX_STEPS = 1_000
"""Per second. Further steps are only counted, so that tracing `#` cannot flood Kafka."""
_MAX_IN_FLIGHT = 10_000
"""Messages that await their next step; the oldest are forgotten."""

Fields = dict[str, Any]


class Client(Protocol):
    """A connection."""

    @property
    def client_id(self) -> str:
        """Its MQTT client id."""


class _Routed(NamedTuple):
    """A message that has passed the router."""

    topic: str
    filter: str
    partition: int
    offset: int
    """Its position in `tbmq.msg.all`."""
    headers: Sequence[tuple[str, bytes | None]]

    @classmethod
    def of_record(cls, record: KafkaMessage) -> _Routed:
        headers = record_headers(record)
        route = decode_route(headers)
        return cls(route.topic, route.filter, route.partition, route.offset, headers)

    @classmethod
    def of_message(cls, message: Message) -> _Routed:
        return cls(
            message.topic, message.filter, message.source_partition, message.source_offset, message.headers
        )

    def header(self, name: str) -> str:
        return (h.first(self.headers, name) or b"").decode(errors="replace")


class Tracer:
    """Serves all active traces, in the event loop."""

    def __init__(
        self,
        node: str,
        topics: KafkaTopics,
        write: Callable[[Fields], None],
        clock: Callable[[], float] = lambda: time.time() + correction_ms() / 1_000,
        *,
        is_remote: bool = False,
    ) -> None:
        self.switches: Collection[TraceSwitch] = ()
        self._node = node
        self._topics = topics
        self._is_remote = is_remote
        self._write = write
        self._clock = clock
        incarnation = secrets.token_hex(2)  # queued messages keep their ids across a restart
        self._publish_ids = (f"{node}-{incarnation}-{number}" for number in itertools.count(1))
        self._unsettled = FIFOCache[int, tuple[InboundMessage, Fields]](_MAX_IN_FLIGHT)
        self._unacknowledged = FIFOCache[tuple[int, int], tuple[object, Fields]](_MAX_IN_FLIGHT)
        """Both hold the objects whose `id` is in the key, so that it cannot be reused."""
        self._current: _Routed | None = None
        self._unreported: KafkaMessage | None = None
        """The current downlink record, until its `routed` step is written."""
        self._second = 0
        self._written = 0
        self._left_out = 0

    def select(self, switches: Collection[TraceSwitch]) -> None:
        """Set the active traces."""
        self.switches = switches
        if not switches:
            self._unsettled.clear()
            self._unacknowledged.clear()
            self._current = self._unreported = None

    # A client's life

    def connect(self, packet: Connect, address: str) -> None:
        """A CONNECT has arrived."""
        if about := self._about_client(packet.client_id):
            self._step(
                "connect",
                about,
                address=address,
                protocol=int(packet.version),
                user_name=packet.user_name,
                clean_start=packet.clean_start,
                keep_alive=packet.keep_alive,
                will_topic=packet.will and packet.will.topic,
            )

    def accepted(self, client: Client, *, session_present: bool) -> None:
        """It was accepted."""
        if about := self._about_client(client.client_id):
            self._step("connack", about, code=0, session_present=session_present)

    def answered(self, client: Client, step: str, filters: Sequence[str], codes: Sequence[int]) -> None:
        """A SUBSCRIBE or UNSUBSCRIBE has its reason codes; each filter is a step."""
        if about := self._about_client(client.client_id):
            for filter, code in zip(filters, codes, strict=True):
                reason = code_name(code) if code >= FAILURE else None
                self._step(step, about, filter=filter, code=int(code), reason=reason)

    def ended(self, client: Client, core: ServerConnection, event: ConnectionEnded) -> None:
        """A CONNECT was rejected, or a connection has ended."""
        if about := self._about_client(client.client_id or core.requested_id):
            code = event.reason_code
            self._step(
                "connack" if core.is_rejected else "ended",
                about,
                code=code and int(code),
                reason=code_name(code) if code else None,
                detail=core.end_detail or None,
            )

    # Publishes

    def received(self, message: InboundMessage, packet_id: int) -> None:
        """A PUBLISH was accepted. Call it before `Link.publish`.

        A remote edge does not learn the position that identifies a message in later steps, so it adds an id header.
        """
        if about := self._about_publish(message.client_id, message.topic, message.qos):
            about["publish"] = publish_id = next(self._publish_ids)
            if self._is_remote:
                message.headers = [*message.headers, (h.TRACE, publish_id.encode())]
            self._unsettled[id(message)] = message, about
            self._step("received", about, packet_id=packet_id or None, bytes=len(message.payload))

    def settled(self, message: InboundMessage, result: Result) -> None:
        """A publish is durable, or was rejected."""
        if (found := self._unsettled.pop(id(message), None)) is None:
            return
        _, about = found
        if result.error is not None:
            self._step("refused", about, reason=result.error)
        elif result.offset < 0:
            self._step("appended", about, uplink=self._is_remote or None)
        else:
            kafka = self._kafka(self._topics.publishes, result.partition, result.offset)
            self._step("appended", about, message=f"{result.partition}:{result.offset}", kafka=kafka)

    def rejected(self, client: Client, packet: Publish, reason: str) -> None:
        """The edge rejected or dropped a PUBLISH."""
        if about := self._about_publish(client.client_id, packet.topic, packet.qos):
            self._step("refused", about, packet_id=packet.packet_id or None, reason=reason)

    # Deliveries from the node's downlink

    def taking(self, record: KafkaMessage) -> None:
        """A downlink record is next; `delivered` and `passed_over` refer to it."""
        try:
            self._current = _Routed.of_record(record)
            self._unreported = record
        except RecordError:
            self._current = None
        self._about_current(None)

    def delivered(
        self, client: Client, outgoing: OutgoingMessage, qos: int, outcome: DeliveryOutcome
    ) -> None:
        """The record was offered to a client."""
        if about := self._about_current(client.client_id):
            self._step_delivery(about | {"qos": qos}, outcome, (id(client), id(outgoing)), (client, outgoing))

    def passed_over(self, client: Client, reason: str) -> None:
        """The record was dropped for a client at QoS 0."""
        if about := self._about_current(client.client_id):
            self._step("dropped", about, qos=0, reason=reason)

    # Deliveries to persistent sessions

    def queued(self, record: KafkaMessage, client_id: str) -> None:
        """A valid record was read from an APPLICATION's topic."""
        routed = _Routed.of_record(record)
        if about := self._about_delivery(routed, client_id):
            self._step("routed", about, filter=routed.filter, kafka=self._kafka_of(record))

    def forwarded(self, message: Message, partition: int, at_ms: int | None = None) -> None:
        """A DEVICE's message arrived. `partition` and `at_ms` are those of its record in `tbmq.msg.persisted`."""
        if about := self._about_delivery(_Routed.of_message(message), message.client_id):
            kafka = self._kafka(self._topics.persisted, partition, message.offset, at_ms)
            self._step("routed", about, filter=message.filter, kafka=kafka)

    def sent(self, client: Client, message: Message, outcome: DeliveryOutcome, dup: bool) -> None:
        """A queued message was offered to its client."""
        if about := self._about_delivery(_Routed.of_message(message), client.client_id):
            self._step_delivery(about, outcome, (id(client), message.offset), client, dup=dup)

    def completed(self, client: Client, event: DeliveryCompleted) -> None:
        """A client acknowledged or rejected a QoS 1 or 2 delivery of either kind."""
        tag = event.message.tag
        key = (id(client), tag if isinstance(tag, int) else id(event.message))
        if (found := self._unacknowledged.pop(key, None)) is not None:
            reason = f"0x{event.reason_code:02x}" if event.reason_code >= 0x80 else None
            self._step("acknowledged", found[1], packet_id=event.packet_id, reason=reason)

    # The fields that steps have in common; None if no trace selects their subject

    def _about_client(self, client_id: str) -> Fields | None:
        traces = [switch.trace for switch in self.switches if switch.client_id == client_id]
        return {"traces": traces, "client": client_id} if traces else None

    def _about_publish(self, publisher: str, topic: str, qos: int) -> Fields | None:
        traces = [switch.trace for switch in self.switches if switch.wants(publisher, topic)]
        return {"traces": traces, "client": publisher, "topic": topic, "qos": qos} if traces else None

    def _about_delivery(self, routed: _Routed, receiver: str | None) -> Fields | None:
        publisher = routed.header(h.CLIENT_ID)
        traces = [
            switch.trace
            for switch in self.switches
            if switch.wants(publisher, routed.topic)
            or (receiver is not None and switch.client_id == receiver)
        ]
        if not traces:
            return None
        return {
            "traces": traces,
            "publish": routed.header(h.TRACE) or None,
            "message": f"{routed.partition}:{routed.offset}",
            "topic": routed.topic,
            "client": receiver,
        }

    def _about_current(self, receiver: str | None) -> Fields | None:
        """Also writes the record's `routed` step, when a trace first selects it."""
        if self._current is None:
            return None
        about = self._about_delivery(self._current, receiver)
        if about and self._unreported is not None:
            kafka = self._kafka_of(self._unreported)
            self._unreported = None
            self._step("routed", about, client=None, filter=self._current.filter, kafka=kafka)
        return about

    # Steps

    def _step_delivery(
        self,
        about: Fields,
        outcome: DeliveryOutcome,
        key: tuple[int, int],
        hold: object,
        *,
        dup: bool = False,
    ) -> None:
        if outcome not in (DeliveryOutcome.SENT, DeliveryOutcome.QUEUED):
            self._step("dropped", about, reason=outcome.name.lower().removeprefix("dropped_"))
            return
        self._step(outcome.name.lower(), about, dup=dup or None)
        if about.get("qos") != 0:
            self._unacknowledged[key] = hold, about

    def _step(self, name: str, about: Fields, **more: Any) -> None:
        now = self._clock()
        if int(now) != self._second:
            self._second = int(now)
            self._written = 0
        if self._written >= MAX_STEPS:
            self._left_out += 1
            return
        self._written += 1
        step = {"step": name, "node": self._node, "at_ms": round(now * 1_000, 3), **about, **more}
        if self._left_out:
            step["left_out"] = self._left_out
            self._left_out = 0
        self._write(step)

    def _kafka_of(self, record: KafkaMessage) -> Fields:
        return self._kafka(record.topic(), *position_of(record), record.timestamp()[1])

    def _kafka(self, topic: str | None, partition: int, offset: int, at_ms: int | None = None) -> Fields:
        at_ms = round(self._clock() * 1_000) if at_ms is None else at_ms
        return {"topic": topic, "partition": partition, "offset": offset, "at_ms": at_ms}
