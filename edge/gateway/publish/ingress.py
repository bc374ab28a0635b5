"""Passes admitted publishes to the link, and acknowledges them in order once they are durable (I1)."""

import logging
from collections.abc import Callable

from edge.gateway.connections.connection import Connection
from edge.gateway.context import EdgeContext
from edge.gateway.publish.budgets import Budgets
from edge.gateway.publish.pending import PendingPublish
from edge.gateway.publish.router_lag import RouterLag
from edge.gateway.tracing.tracing import Tracing
from edge.mqtt.packets import Publish
from edge.mqtt.payload_format import is_as_indicated
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode, code_name
from sluicemq.contracts.client_activity import PUBLISH
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.link.publishing import DELAYED_QUOTA_EXCEEDED, RETAINED_QUOTA_EXCEEDED
from sluicemq.contracts.record_sizes import ENVELOPE_BYTES
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.formats.topics import DELAYED_PREFIX
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.telemetry.stall_watchdog import StallWatchdog

log = logging.getLogger(__name__)

_FEW_HEADERS = 1_000  # their names and framing fit in ENVELOPE_BYTES beside the longest client id and topic
_SUCCESS = ReasonCode.SUCCESS


class Ingress:
    """`submit` starts a publish, and `settle` completes it."""

    def __init__(
        self,
        context: EdgeContext,
        tracing: Tracing,
        watchdog: StallWatchdog,
        on_durable: Callable[[int, int], None],
        request_probe: Callable[[], None] = lambda: None,
    ) -> None:
        """`on_durable` gets the partition and offset of a client's publish, if the link reports them."""
        self.watchdog = watchdog
        self._link = context.link
        self._counters = context.counters
        self._tracing = tracing
        self._on_durable = on_durable
        kafka = round_trip(context.config.connection)
        self.router_lag = RouterLag(context.link, request_probe, kafka, lambda: self._budgets.resume_paused())
        self._budgets: Budgets = Budgets(context.config.max_held_bytes, kafka, self.router_lag.holds)
        self._is_spooling = context.spool is not None
        """A spool takes publishes at its own pace, and forwards them at the link's."""
        self._checks_format = context.config.check_payload_format
        self._max_record = max(context.config.max_packet_size, MAX_PACKET_BYTES) + ENVELOPE_BYTES

    @property
    def held_bytes(self) -> int:
        """Bytes of publishes that wait for Kafka."""
        return self._budgets.held_bytes

    def submit(self, connection: Connection, packet: Publish) -> None:
        """Publish a client's message."""
        if self._checks_format and not is_as_indicated(packet):  # MQTT 5, section 3.3.2.3.2
            self._counters.drop("refused_publishes", connection.client_id)
            self.reject(connection, packet, ReasonCode.PAYLOAD_FORMAT_INVALID)
            return
        message = PendingPublish(self, connection, packet)
        tracer = self._tracing.active
        if not self._budgets.charge(message):
            self._counters.dropped_publishes += 1
            if tracer is not None:
                tracer.rejected(connection, packet, "Kafka stalls")
            return
        self._counters.publishes += 1
        if packet.packet_id:
            connection.unconfirmed.append(message)
        if tracer is not None:
            tracer.received(message, packet.packet_id)
        if len(message.headers) > _FEW_HEADERS and self._is_oversize(message):
            self.settle(message, Result("too many user properties"))
        else:
            self._link.publish(message)

    def reject(self, connection: Connection, packet: Publish, reason: ReasonCode, why: str = "") -> None:
        """Discard a publish, and answer it in its turn. In MQTT 3, that closes the connection."""
        self.note_refusal(connection, packet, reason, why)
        self._answer(connection, packet, reason)

    def ignore(self, connection: Connection, packet: Publish, reason: ReasonCode) -> None:
        """As `reject`, for a notice without data: MQTT 3 gets a positive acknowledgement [MQTT-3.3.5-2]."""
        self.note_refusal(connection, packet, reason)
        self._answer(
            connection, packet, reason if connection.core.version is ProtocolVersion.V5 else _SUCCESS
        )

    def _answer(self, connection: Connection, packet: Publish, reason: ReasonCode) -> None:
        if packet.packet_id:
            # Without its content, which no budget covers while it waits behind earlier publishes.
            message = PendingPublish(
                self, connection, Publish("", b"", packet.qos, packet_id=packet.packet_id)
            )
            message.reason = reason
            connection.unconfirmed.append(message)
            _acknowledge(connection)

    def note_refusal(
        self, connection: Connection, packet: Publish, reason: ReasonCode, why: str = ""
    ) -> None:
        """Show a discarded publish in traces and on the client's page. `why` replaces the reason code's name."""
        why = why or code_name(reason)
        self._counters.refusals.add(connection.client_id, PUBLISH, packet.topic, why)
        if (tracer := self._tracing.active) is not None:
            tracer.rejected(connection, packet, why)

    def settle(self, message: PendingPublish, result: Result) -> None:
        """Handle the link's result."""
        connection = message.connection
        if (tracer := self._tracing.active) is not None:
            tracer.settled(message, result)
        if result.error is not None:
            self._failed(message, result)
        else:
            message.reason = _SUCCESS
            connection.has_published = True
            if message.qos:
                self._counters.durable += 1
            if result.offset >= 0:
                self._on_durable(result.partition, result.offset)  # later subscriptions start after it (I15)
            elif message.topic.startswith(DELAYED_PREFIX):
                self._counters.delayed_accepted += 1
            if not self._is_spooling and self.router_lag.written(connection, message.size):
                self._budgets.pause(connection)
        self._budgets.refund(message)
        if connection.settled is not None and not connection.held_bytes:
            connection.settled()
        if message.packet_id:
            _acknowledge(connection)

    def _failed(self, message: PendingPublish, result: Result) -> None:
        if result == FENCED:  # no acknowledgement, so the client resends it
            if not message.qos:
                self._counters.dropped_publishes += 1
            return
        if result == DELAYED_QUOTA_EXCEEDED:
            self._counters.drop("delayed_refused", message.client_id)
        elif result == RETAINED_QUOTA_EXCEEDED:
            self._counters.drop("retained_refused", message.client_id)
        else:
            log.warning(
                "Rejected a publish of %r on %r: %s",
                message.client_id[:200],
                message.topic[:80],
                result.error,
                extra={"client": message.client_id, "topic": message.topic},
            )
            self._counters.drop("refused_publishes", message.client_id)
        message.reason = ReasonCode.QUOTA_EXCEEDED  # disconnects an MQTT 3 client
        self._counters.refusals.add(message.client_id, PUBLISH, message.topic, code_name(message.reason))

    def _is_oversize(self, message: PendingPublish) -> bool:
        """User properties are larger as headers than in the packet."""
        return message.record_bytes > self._max_record


def _acknowledge(connection: Connection) -> None:
    """Partitions settle in any order; acknowledgements keep that of the publishes [MQTT-4.6.0-2], [MQTT-4.6.0-3]."""
    unconfirmed = connection.unconfirmed
    while unconfirmed and (reason := unconfirmed[0].reason) is not None:
        connection.core.confirm_publish(unconfirmed.popleft().packet_id, reason)
        if reason is not _SUCCESS:
            connection.react()
    connection.changed()
