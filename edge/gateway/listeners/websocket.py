"""MQTT over WebSocket (section 6), with the `websockets` library for the handshake and the frames.

It is the socket's protocol and the connection's transport, so deadlines and back-pressure work as over TCP.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Collection, Sequence
from http import HTTPStatus
from typing import Any, cast

from websockets.datastructures import Headers
from websockets.exceptions import NegotiationError, PayloadTooBig
from websockets.frames import CloseCode, Frame, Opcode
from websockets.http11 import Request, Response
from websockets.protocol import SEND_EOF, Event, State
from websockets.server import ServerProtocol
from websockets.typing import Subprotocol

from edge.gateway.connections.connection import Connection
from edge.gateway.listeners.origins import is_foreign
from edge.mqtt.states import State as MqttState
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)
_refusals_log = LogThrottle(10.0)

_CLOSE_TIMEOUT = 5.0  # seconds for a client to complete the closing handshake
_REQUEST_BYTES = 16_384  # of an upgrade request; browsers with full cookie jars stay below
_FRAME_BYTES = (
    65_536  # per outbound frame: many clients reject large ones, and packets may span frames [MQTT-6.0.0-2]
)
_SUB_PROTOCOLS = (Subprotocol("mqtt"), Subprotocol("mqttv3.1"))
"""In order of preference; clients older than MQTT 3.1.1 know only the second."""


class WebSocket(asyncio.Protocol, asyncio.Transport):
    """The transport of one connection. It serves any path, and messages up to `maximum_message_size` bytes."""

    __slots__ = (
        "_authenticates",
        "_connection",
        "_is_closing",
        "_is_foreign",
        "_is_slow",
        "_origins",
        "_pong",
        "_requested",
        "_timer",
        "_transport",
        "_websocket",
        "admit_forwarded",
    )

    def __init__(
        self,
        connection: Connection,
        maximum_message_size: int,
        origins: Collection[str],
        authenticates: Callable[[], bool],
    ) -> None:
        """While `authenticates` is false, it refuses the web pages that `is_foreign` finds outside `origins`."""
        super().__init__()
        self._origins = origins
        self._authenticates = authenticates
        self._is_foreign = False
        self._connection = connection
        # No compression: its window would be most of an idle connection's memory.
        self._websocket = ServerProtocol(
            select_subprotocol=_select_sub_protocol, max_size=maximum_message_size
        )
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._requested = 0
        self._is_closing = False
        self._is_slow = False
        self._pong = b""
        self.admit_forwarded: Callable[[Connection, tuple[str, int], Sequence[str]], bool] | None = None
        """Gets the peer and the values of `X-Forwarded-For`. Returns whether the client is within its rate."""

    # the socket's side

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start the CONNECT timeout, which includes the handshake."""
        self._transport = cast(asyncio.Transport, transport)
        self._connection.connection_made(self)

    def data_received(self, data: bytes) -> None:
        """Handle a part of the upgrade request, or frames."""
        websocket = self._websocket
        websocket.receive_data(data)
        events = websocket.events_received()
        if self._is_closing:
            self._shut_down()
        elif websocket.state is State.CONNECTING:
            self._requested += len(data)
            self._handshake(events)
        elif self._is_foreign and self._has_lost_its_right():
            websocket.fail(CloseCode.POLICY_VIOLATION, "this web page may not connect")
            self._end()
        else:
            self._take_frames(cast("list[Frame]", events))

    def eof_received(self) -> None:
        """The client has closed its side; asyncio then closes the socket."""
        self._is_closing = True
        self._connection.eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        """The socket is gone."""
        self._is_closing = True
        self._connection.connection_lost(exc)
        if self._timer:
            self._timer.cancel()

    def pause_writing(self) -> None:
        """The write buffer is full."""
        self._is_slow = True
        self._connection.pause_writing()

    def resume_writing(self) -> None:
        """The write buffer has drained."""
        self._is_slow = False
        if self._pong and self._websocket.state is State.OPEN:
            self._socket.write(self._pong)
        self._pong = b""
        self._connection.resume_writing()

    # the connection's side

    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send bytes in binary frames [MQTT-6.0.0-1], unless the WebSocket is not open."""
        websocket = self._websocket
        if self._is_closing or websocket.state is not State.OPEN:
            return
        for at in range(0, len(data), _FRAME_BYTES):
            websocket.send_binary(bytes(data[at : at + _FRAME_BYTES]))
        self._socket.write(b"".join(websocket.data_to_send()))

    def close(self) -> None:
        """Flush and close, with the closing handshake if the WebSocket is open."""
        if self._is_closing:
            return
        self._is_closing = True
        if self._websocket.state is State.CONNECTING:
            self._socket.close()
            return
        if not self._socket.is_reading():
            self._socket.resume_reading()  # the client's close frame follows unread data
        if self._websocket.state is State.OPEN:
            self._websocket.send_close(CloseCode.NORMAL_CLOSURE)
        self._shut_down()

    def can_write_eof(self) -> bool:
        """A WebSocket cannot be half closed."""
        return False

    def abort(self) -> None:
        """Close without flushing."""
        self._is_closing = True
        self._socket.abort()

    def is_closing(self) -> bool:
        """Whether the transport is closing or closed."""
        return self._is_closing or self._socket.is_closing()

    def is_reading(self) -> bool:
        """Whether reading is not paused."""
        return self._socket.is_reading()

    def pause_reading(self) -> None:
        """Pause the socket."""
        self._socket.pause_reading()

    def resume_reading(self) -> None:
        """Resume reading."""
        self._socket.resume_reading()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """When to call `pause_writing`."""
        self._socket.set_write_buffer_limits(high, low)

    def get_write_buffer_size(self) -> int:
        """Bytes that wait for the socket."""
        return self._socket.get_write_buffer_size()

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Delegate to the socket's transport."""
        return self._socket.get_extra_info(name, default)

    # steps

    @property
    def _socket(self) -> asyncio.Transport:
        assert self._transport is not None  # noqa: S101 - asyncio calls connection_made first
        return self._transport

    def _handshake(self, events: Sequence[Event]) -> None:
        websocket = self._websocket
        if websocket.eof_sent:  # not HTTP, or frames sent before the handshake response
            self._end()
        elif events:
            response = self._answer(cast(Request, events[0]))
            if response.status_code == HTTPStatus.SWITCHING_PROTOCOLS and len(events) == 1:
                websocket.send_response(response)
                self._socket.write(b"".join(websocket.data_to_send()))
            else:
                self._reject(response)
        elif self._requested > _REQUEST_BYTES:
            status = HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE
            self._reject(websocket.reject(status, f"The upgrade request exceeds {_REQUEST_BYTES} bytes.\n"))

    def _answer(self, request: Request) -> Response:
        if not all(
            value.isascii() for name, value in request.headers.raw_items() if _is_upgrade_header(name)
        ):
            # The library raises an exception when it quotes such a value.
            return self._websocket.reject(HTTPStatus.BAD_REQUEST, "Upgrade headers must be ASCII.\n")
        if (origin := self._foreign_origin(request.headers)) is not None:
            self._is_foreign = True
            if not self._authenticates():
                return self._refuse_origin(origin)
        if self.admit_forwarded is not None:
            peer = self._connection.origin or self.get_extra_info("peername")
            if not self.admit_forwarded(self._connection, peer, request.headers.get_all("X-Forwarded-For")):
                return self._websocket.reject(
                    HTTPStatus.TOO_MANY_REQUESTS, "This address connects too often.\n"
                )
        return self._websocket.accept(request)

    def _foreign_origin(self, headers: Headers) -> str | None:
        host, agent = (", ".join(headers.get_all(name)) for name in ("Host", "User-Agent"))
        own_address = self.get_extra_info("sockname", ("",))[0]
        origins = headers.get_all("Origin")
        return next(
            (origin for origin in origins if is_foreign(origin, host, agent, own_address, self._origins)),
            None,
        )

    def _refuse_origin(self, origin: str) -> Response:
        remedy = "enable authentication, or add its origin to SLUICEMQ_WS_ORIGINS"
        if _refusals_log.allows(time.monotonic()):  # a browser does not show the response to the page
            log.warning("Refused a WebSocket from the web page %r: %s", origin[:200], remedy)
        return self._websocket.reject(HTTPStatus.FORBIDDEN, f"This web page may not connect: {remedy}.\n")

    def _has_lost_its_right(self) -> bool:
        """Whether authentication was switched off between a foreign page's handshake and its CONNECT."""
        return self._connection.core.state is not MqttState.CONNECTED and not self._authenticates()

    def _reject(self, response: Response) -> None:
        if response.status_code == HTTPStatus.SWITCHING_PROTOCOLS:
            response = Response(HTTPStatus.BAD_REQUEST, HTTPStatus.BAD_REQUEST.phrase, Headers())
        self._websocket.send_response(response)
        self._end()

    def _take_frames(self, frames: Sequence[Frame]) -> None:
        """Pass on the frames' payloads. Packets need not align with frames [MQTT-6.0.0-2]."""
        websocket = self._websocket
        received: list[bytes] = []
        is_text = False
        for frame in frames:
            if frame.opcode is Opcode.BINARY or frame.opcode is Opcode.CONT:
                received.append(bytes(frame.data))
            elif frame.opcode is Opcode.TEXT:
                is_text = True
                break
        if received:
            self._connection.data_received(received[0] if len(received) == 1 else b"".join(received))
        if is_text:  # [MQTT-6.0.0-1]
            websocket.fail(CloseCode.UNSUPPORTED_DATA, "MQTT is sent in binary frames")
        if websocket.state is State.OPEN:
            self._answer_pings()
            self._connection.undecoded_changed(len(websocket.reader.buffer))
        elif not self._is_closing:  # the client closed it, or broke a rule
            if isinstance(error := websocket.parser_exc, PayloadTooBig):
                self._connection.log_oversize((error.size or 0) + (error.current_size or 0))
            self._end()

    def _answer_pings(self) -> None:
        """Send the pongs. A client that is not reading gets only the last, later (RFC 6455, 5.5.3)."""
        pongs = self._websocket.data_to_send()
        if not pongs:
            return
        if self._is_slow:
            self._pong = pongs[-1]
        else:
            self._socket.write(b"".join(pongs))

    def _end(self) -> None:
        """End the MQTT input."""
        self._is_closing = True
        self._connection.eof_received()
        self._shut_down()

    def _shut_down(self) -> None:
        """Send the library's last output, and close the socket."""
        socket = self._socket
        websocket = self._websocket
        data = websocket.data_to_send()
        if socket.is_closing():
            return
        if rest := b"".join(data):
            socket.write(rest)
        if SEND_EOF in data:
            if websocket.close_rcvd is not None or not socket.can_write_eof():
                socket.close()
            else:  # closing with unread data would reset the connection and lose our output
                socket.write_eof()
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_CLOSE_TIMEOUT, socket.abort)


def _is_upgrade_header(header: str) -> bool:
    header = header.lower()
    return header in ("connection", "upgrade", "origin") or header.startswith("sec-websocket-")


def _select_sub_protocol(_: ServerProtocol, offered: Sequence[Subprotocol]) -> Subprotocol:
    """Prefer `mqtt` [MQTT-6.0.0-4]; reject a client that offers no supported name [MQTT-6.0.0-3]."""
    for name in _SUB_PROTOCOLS:
        if name in offered:
            return name
    raise NegotiationError("offer the sub-protocol mqtt")
