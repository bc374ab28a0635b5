"""The server side of a connection. ``ordered_server`` adds ordering and back-pressure for a gateway.

``ConnectReceived`` waits for ``accept`` or ``reject``, each message at QoS 1 and 2 for ``confirm_publish``; pings,
releases and the in-flight window are handled internally.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import ClassVar

from edge.mqtt.connection import Connection
from edge.mqtt.errors import LocalProtocolError, RemoteProtocolError, violation
from edge.mqtt.events import (
    AuthReceived,
    ConnectReceived,
    DisconnectReceived,
    SubscribeReceived,
    UnsubscribeReceived,
)
from edge.mqtt.inflight import Session
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import (
    Auth,
    ConnAck,
    Connect,
    Disconnect,
    PingReq,
    Publish,
    SubAck,
    Subscribe,
    UnsubAck,
    Unsubscribe,
    Will,
)
from edge.mqtt.payload_format import is_as_indicated
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import PacketType, ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode, connack_code, return_code
from edge.mqtt.states import Side, State
from edge.mqtt.topic_aliases import SentAliases
from edge.mqtt.wire import UNLIMITED_PACKET_SIZE, Handler, explained
from sluicemq.formats.topics import SHARE_PREFIX

__all__ = ["ServerConnection", "ServerLimits"]

V5 = ProtocolVersion.V5
_DEFAULT_RECEIVE_MAXIMUM = 65_535
"""What an absent Receive Maximum means (section 3.1.2.11.3)."""

_UNLIMITED = 0xFFFF
"""The default Receive Maximum, which CONNACK omits."""


class ServerConnection(Connection):
    """One client's connection, seen from the server.

    Args:
        limits: The server's limits.
        now: When the transport was opened, for the connect timeout. Defaults to the first data received.
    """

    __slots__ = (
        "_authentication_method",
        "_client_expiry",
        "_deadline_from",
        "_is_bridge",
        "_keep_alive",
        "_needs_client_id",
        "_response_client_id",
        "_server_keep_alive",
        "_window",
        "is_rejected",
        "limits",
        "requested_id",
    )

    _side: ClassVar[Side] = Side.SERVER

    def __init__(self, limits: ServerLimits, now: float | None = None) -> None:
        self.limits = limits
        self.requested_id = ""
        """The client id of its CONNECT, even if that is invalid."""
        self.is_rejected = False
        """Whether its CONNECT was rejected."""
        self._deadline_from = now
        self._keep_alive = 0
        self._needs_client_id = False
        self._response_client_id: str | None = None
        self._server_keep_alive: int | None = None
        self._window = limits.maximum_in_flight
        self._authentication_method: str | None = None
        self._client_expiry = 0
        session = Session(limits.maximum_queued, limits.maximum_queued_bytes)
        self._is_bridge = False
        maximum = min(limits.maximum_packet_size, limits.maximum_held_bytes)  # until `accept`
        super().__init__(session, maximum, ProtocolVersion.V3_1_1, State.AWAITING_CONNECT)
        if limits.maximum_qos < 2 or not limits.retain_available:
            self._dispatch = self._restricted_handlers()

    @classmethod
    @cache
    def _restricted_handlers(cls) -> dict[int, Handler]:
        """A second table, so that a server with all features checks nothing."""
        return {**cls._handlers, PacketType.PUBLISH: cls._on_restricted_publish}

    # Time -------------------------------------------------------------------------------------------------------------

    def restart_connect_timeout(self, now: float) -> None:
        """Count the time for the CONNECT from now."""
        self._deadline_from = now

    def deadline(self) -> float | None:
        """When to call ``handle_timeout``, on the clock of ``now``; None for never. Changes with every call."""
        if self.state is State.CONNECTED:
            # [MQTT-3.1.2-22].
            return self._last_packet_at + 1.5 * self._keep_alive if self._keep_alive else None
        if self.state in (State.AWAITING_CONNECT, State.AUTHENTICATING) and self._deadline_from is not None:
            return self._deadline_from + self.limits.connect_timeout
        return None

    def handle_timeout(self, now: float) -> None:
        """Close the connection if the deadline has passed. Then drain as after ``receive_data``."""
        self._now = now
        deadline = self.deadline()
        if deadline is None or now < deadline:
            return
        if self.state is State.CONNECTED:
            self._fail(
                RemoteProtocolError(
                    ReasonCode.KEEP_ALIVE_TIMEOUT, "no packet received within 1.5 times the keep alive"
                )
            )
        else:
            self._end(ReasonCode.MAXIMUM_CONNECT_TIME, will_wanted=False)

    @property
    def authentication_method(self) -> str | None:
        """The Authentication Method of the CONNECT (MQTT 5.0)."""
        return self._authentication_method

    @property
    def keep_alive(self) -> int:
        """The seconds in effect; 0 for none."""
        return self._keep_alive

    # The in-flight window ---------------------------------------------------------------------------------------------

    @property
    def widest_window(self) -> int:
        """The most deliveries in flight that both sides allow."""
        return self._window

    @property
    def window(self) -> int:
        """How many may be in flight now."""
        return self._outbound.window

    @property
    def is_window_full(self) -> bool:
        """Whether that many are."""
        return self._outbound.is_window_full

    def resize_window(self, size: int) -> None:
        """Use only a part of ``widest_window``, until the queue would overflow. Then drain the output."""
        self._outbound.window = min(size, self._window)
        self.continue_deliveries()

    def _make_room(self) -> bool:
        is_narrowed = self.window < self._window
        self.resize_window(self._window)
        return is_narrowed

    # Reading ----------------------------------------------------------------------------------------------------------

    def receive_data(self, data: bytes, now: float) -> None:
        """Take bytes from the client. Then drain ``events_received`` and ``data_to_send``."""
        if self._deadline_from is None:
            self._deadline_from = now
        super().receive_data(data, now)

    def _on_connect(self, packet: Connect) -> None:
        self.requested_id = packet.client_id
        self._use_version(packet.version)
        self._enter(State.AWAITING_ACCEPT)
        if packet.version is V5:
            self._take_properties(packet.properties)
            self._check_will(packet.will)
            if packet.properties.request_response_information:
                self._response_client_id = packet.client_id
        else:
            self._check_client_id(packet)
        if packet.will is not None:
            self._check_supported(packet.will)  # [MQTT-3.2.2-12], [MQTT-3.2.2-13]
        self._is_bridge = packet.is_bridge
        self._needs_client_id = not packet.client_id
        self._keep_alive = packet.keep_alive
        cap = self.limits.keep_alive_cap
        if packet.version is V5 and cap and not 0 < packet.keep_alive <= cap:
            self._keep_alive = self._server_keep_alive = cap
        if self._authentication_method is not None:
            self._enter(State.AUTHENTICATING)
        self._events.append(ConnectReceived(packet))

    def _take_properties(self, properties: Properties) -> None:
        self._peer_maximum = properties.maximum_packet_size or UNLIMITED_PACKET_SIZE
        self._may_explain = properties.request_problem_information != 0
        self._client_expiry = properties.session_expiry_interval or 0
        self._authentication_method = properties.authentication_method
        self._receive_maximum = self.limits.receive_maximum
        self._alias_maximum = self.limits.topic_alias_maximum
        self._window = min(self._window, properties.receive_maximum or _DEFAULT_RECEIVE_MAXIMUM)

        allowed = min(properties.topic_alias_maximum or 0, self.limits.sent_topic_aliases)
        self._sent_aliases = SentAliases(allowed) if allowed else None  # [MQTT-3.1.2-26], [MQTT-3.1.2-27]

    def _check_will(self, will: Will | None) -> None:
        if self.limits.check_payload_format and will is not None and not is_as_indicated(will):
            raise RemoteProtocolError(
                ReasonCode.PAYLOAD_FORMAT_INVALID, "the will payload is marked as UTF-8 but is not"
            )

    def _check_supported(self, message: Publish | Will) -> None:
        if message.qos > (maximum := self.limits.maximum_qos):
            raise RemoteProtocolError(ReasonCode.QOS_NOT_SUPPORTED, f"the maximum QoS is {maximum}")
        if message.retain and not self.limits.retain_available:
            raise RemoteProtocolError(ReasonCode.RETAIN_NOT_SUPPORTED, "retained messages are switched off")

    def _on_restricted_publish(self, packet: Publish) -> None:
        # A resumed session completes the exchanges that it began under other limits [MQTT-4.4.0-1].
        if self._inbound.get(packet.packet_id) is None:
            self._check_supported(packet)  # sections 3.2.2.3.4 and 3.2.2.3.5
        self._on_publish(packet)

    def _check_client_id(self, packet: Connect) -> None:
        """MQTT 3.x: 3.1 has ids of 1 to 23 characters; 3.1.1 an empty one only with Clean Session."""
        # A bridge's default client id contains its host name, whatever the length.
        is_limited = packet.version is ProtocolVersion.V3_1 and not packet.is_bridge
        if is_limited and self.limits.strict_3_1_client_id and not 1 <= len(packet.client_id) <= 23:
            raise self._bad_client_id("MQTT 3.1 requires a client id of 1 to 23 characters")
        if not packet.client_id and not packet.clean_start:
            raise self._bad_client_id("an empty client id needs Clean Session")  # [MQTT-3.1.3-8] of 3.1.1

    @staticmethod
    def _bad_client_id(message: str) -> RemoteProtocolError:
        return RemoteProtocolError(ReasonCode.CLIENT_IDENTIFIER_NOT_VALID, message)

    def _take_publish_properties(self, packet: Publish, properties: Properties) -> None:
        if properties.subscription_identifiers:
            raise violation("a client must not send subscription identifiers")  # [MQTT-3.3.4-6]
        super()._take_publish_properties(packet, properties)

    def _on_subscribe(self, packet: Subscribe) -> None:
        if self._is_bridge:  # An MQTT 5.0 bridge requests these options itself.
            for subscription in packet.subscriptions:
                subscription.no_local = not subscription.filter.startswith(SHARE_PREFIX)  # [MQTT-3.8.3-4]
                subscription.retain_as_published = True
        self._events.append(SubscribeReceived(packet))

    def _on_unsubscribe(self, packet: Unsubscribe) -> None:
        self._events.append(UnsubscribeReceived(packet))

    def _on_pingreq(self, _packet: PingReq) -> None:
        self._output.append(b"\xd0\x00")  # [MQTT-3.12.4-1]

    def _on_auth(self, packet: Auth) -> None:
        method = packet.properties.authentication_method
        if self._authentication_method is None or method != self._authentication_method:
            # [MQTT-4.12.0-5], [MQTT-4.12.1-1].
            raise violation("the authentication method of AUTH differs from that of CONNECT")
        is_open = self.state is State.CONNECTED
        if packet.reason_code == ReasonCode.SUCCESS or (
            packet.reason_code == ReasonCode.RE_AUTHENTICATE and not is_open
        ):
            raise violation("AUTH has a reason code that a client must not send now")
        self._events.append(AuthReceived(packet))

    def _on_disconnect(self, packet: Disconnect) -> None:
        expiry = packet.properties.session_expiry_interval
        if expiry and not self._client_expiry:
            # Section 3.14.2.2.2.
            raise violation("DISCONNECT cannot set a Session Expiry Interval if it was 0 in CONNECT")
        was_open = self.state is State.CONNECTED
        self._events.append(DisconnectReceived(packet.reason_code, packet.properties))
        self.end_detail = "the client sent DISCONNECT"
        # Only 0x00 discards the will [MQTT-3.14.4-3].
        self._end(packet.reason_code, will_wanted=was_open and packet.reason_code != ReasonCode.SUCCESS)

    def _fail(self, error: RemoteProtocolError) -> None:
        if self.state is State.AWAITING_CONNECT:
            if error.version is None:
                self._end(error.reason_code, will_wanted=False)
                return
            self._use_version(error.version)
        if self.state in (State.AWAITING_CONNECT, State.AWAITING_ACCEPT, State.AUTHENTICATING):
            self._reject(error.reason_code, error.message)
        else:
            super()._fail(error)

    # Commands ---------------------------------------------------------------------------------------------------------

    def accept(
        self,
        session_present: bool = False,
        assigned_client_id: str | None = None,
        *,
        session: Session | None = None,
        is_persistent: bool = False,
        properties: Properties = NO_PROPERTIES,
        now: float | None = None,
    ) -> None:
        """Send CONNACK, resend the session's in-flight messages, and process any packets that followed the CONNECT.

        Does nothing if the connection has closed. Then drain as after ``receive_data``.

        Args:
            session_present: Whether the client resumes a session.
            assigned_client_id: The id for a client that sent an empty one.
            session: The in-flight state from an earlier connection; empty by default.
            is_persistent: Whether the application persists the session. If so, PUBREL emits ``ReleaseReceived`` and
                PUBCOMP waits for ``confirm_release``.
            properties: Extra CONNACK properties (MQTT 5.0), such as the session expiry interval or authentication
                data. Those derived from ``limits`` are added here.
            now: The start of the keep alive. Defaults to the last time passed in.

        Raises:
            LocalProtocolError: No CONNECT is pending, or the assigned id is missing.
        """
        if not self._is_waiting():
            return
        if now is not None:
            self._now = now
        self._last_packet_at = self._now
        if self._version is V5:
            properties = self._connack_properties(properties, assigned_client_id)
        if not self._send(ConnAck(session_present, ReasonCode.SUCCESS, properties)):
            self._end(ReasonCode.PACKET_TOO_LARGE, will_wanted=False)  # [MQTT-3.1.2-24]
            return
        self._is_persistent = is_persistent
        self._framer.use_maximum(self.limits.maximum_packet_size)
        if session is not None:
            self._use_session(session)
        self._session.resume(self._window)
        self._enter(State.CONNECTED)
        self._fill_window()
        self._read_frames()

    def _is_waiting(self) -> bool:
        """Whether a CONNECT is pending; False if the connection has closed."""
        if self.state in (State.AWAITING_ACCEPT, State.AUTHENTICATING):
            return True
        if self.state is State.CLOSED:
            return False
        raise LocalProtocolError("no CONNECT is pending")

    def _connack_properties(self, properties: Properties, assigned_client_id: str | None) -> Properties:
        if self._needs_client_id and not assigned_client_id:
            raise LocalProtocolError("an empty client id requires assigned_client_id")  # [MQTT-3.2.2-16]
        limits = self.limits
        return replace(
            properties,
            assigned_client_identifier=assigned_client_id if self._needs_client_id else None,
            server_keep_alive=self._server_keep_alive,  # [MQTT-3.1.2-21]
            receive_maximum=limits.receive_maximum if limits.receive_maximum < _UNLIMITED else None,
            maximum_qos=limits.maximum_qos if limits.maximum_qos < 2 else None,  # [MQTT-3.2.2-9]
            retain_available=None if limits.retain_available else 0,
            maximum_packet_size=limits.maximum_packet_size,
            topic_alias_maximum=limits.topic_alias_maximum or None,
            response_information=self._response_information(assigned_client_id),
            authentication_method=self._authentication_method,
        )

    def _response_information(self, assigned_client_id: str | None) -> str | None:
        template = self.limits.response_information
        if template is None or self._response_client_id is None:
            return None  # [MQTT-3.1.2-28]
        client_id = self._response_client_id or assigned_client_id or ""
        # A client id with wildcards would make the response topic invalid.
        return None if "+" in client_id or "#" in client_id else template.replace("${clientid}", client_id)

    def reject(self, reason: int, reason_string: str | None = None) -> None:
        """Reject the CONNECT with a CONNACK, or just close if MQTT 3.x has no matching return code.

        Does nothing if the connection has closed. Then drain as after ``receive_data``.

        Raises:
            LocalProtocolError: No CONNECT is pending.
        """
        if self._is_waiting():
            self._reject(reason, reason_string)

    def _reject(self, reason: int, reason_string: str | None) -> None:
        self.is_rejected = True
        self.end_detail = reason_string or self.end_detail
        if self._version is V5:
            self._send(ConnAck(False, connack_code(reason), explained(reason_string)))
        elif return_code(reason) is not None:
            self._send(ConnAck(False, reason))  # [MQTT-3.2.2-4] of 3.1.1
        self._end(reason, will_wanted=False)

    def authenticate(self, reason: int, data: bytes | None = None) -> None:
        """Send AUTH: CONTINUE_AUTHENTICATION, or SUCCESS at the end of a re-authentication.

        Raises:
            LocalProtocolError: The client named no authentication method, or the reason is invalid in this state.
        """
        if self.state is State.CLOSED:
            return
        if self._authentication_method is None:
            raise LocalProtocolError("the client named no authentication method")  # [MQTT-4.12.0-6]
        is_end = reason == ReasonCode.SUCCESS and self.state is State.CONNECTED
        if reason != ReasonCode.CONTINUE_AUTHENTICATION and not is_end:
            raise LocalProtocolError("a server must not send AUTH with this reason now")  # [MQTT-4.12.0-2]
        properties = Properties(authentication_method=self._authentication_method, authentication_data=data)
        self._send(Auth(reason, properties))

    def confirm_subscribe(self, packet_id: int, reasons: Sequence[int]) -> None:
        """Answer SUBSCRIBE: for each filter, in order, its granted QoS or a failing reason [MQTT-3.8.4-6]."""
        if self.state is not State.CLOSED:
            self._send(SubAck(packet_id, tuple(reasons)))

    def confirm_unsubscribe(self, packet_id: int, reasons: Sequence[int]) -> None:
        """Send UNSUBACK with a reason code per filter, in order. MQTT 3.x omits the codes."""
        if self.state is not State.CLOSED:
            self._send(UnsubAck(packet_id, tuple(reasons)))

    def disconnect(self, reason: int, properties: Properties = NO_PROPERTIES) -> None:
        """Close the connection, with a DISCONNECT in MQTT 5.0. The will is still published.

        Raises:
            LocalProtocolError: The properties have a session expiry interval, which only clients may send.
        """
        if properties.session_expiry_interval is not None:
            raise LocalProtocolError("a server must not send a session expiry")  # [MQTT-3.14.2-2]
        is_open = self.state is State.CONNECTED
        if is_open and self._version is V5:
            self._say_goodbye(Disconnect(reason, properties))
        self._end(reason, will_wanted=is_open)

    _handlers: ClassVar[dict[int, Handler]] = {
        PacketType.CONNECT: _on_connect,
        PacketType.PUBLISH: Connection._on_publish,
        PacketType.PUBACK: Connection._on_puback,
        PacketType.PUBREC: Connection._on_pubrec,
        PacketType.PUBREL: Connection._on_pubrel,
        PacketType.PUBCOMP: Connection._on_pubcomp,
        PacketType.SUBSCRIBE: _on_subscribe,
        PacketType.UNSUBSCRIBE: _on_unsubscribe,
        PacketType.PINGREQ: _on_pingreq,
        PacketType.DISCONNECT: _on_disconnect,
        PacketType.AUTH: _on_auth,
    }
