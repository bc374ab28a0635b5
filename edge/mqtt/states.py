"""The states of a connection, and which packet may arrive in which.

Theory
------
The two sides of a connection communicate only through packets. Each side is in one state; a packet that the
table below does not list for that state is a protocol error of the peer (0x82), whatever its content.

The server side::

    AWAITING_CONNECT ──CONNECT──► AWAITING_ACCEPT ──accept()──► CONNECTED ──┐
            │                          │ ▲                                  │ DISCONNECT, fault, end of file,
            │            CONNECT with  ▼ │ (no such way back)               │ keep alive, disconnect()
            │              method: AUTHENTICATING ──accept()──► CONNECTED   │
            └──fault, timeout──► CLOSED ◄──reject(), fault──────────────────┘

* In AWAITING_ACCEPT the application is deciding, which may involve Kafka or another node. The client may send packets
  before the CONNACK; they stay buffered until ``accept()``, hence the empty set in the table.
* In AUTHENTICATING a client that named an authentication method may send only AUTH and DISCONNECT [MQTT-3.1.2-30].
* CLOSED is final: further input is dropped, and commands do nothing.

The client side is AWAITING_CONNACK until CONNACK, then CONNECTED, then CLOSED.

While CONNECTED, each packet identifier has an independent flow; see ``inflight``.

This module must never know bytes, time or sessions.
"""

from enum import Enum, auto

from edge.mqtt.protocol import PacketType as P


class Side(Enum):
    """The side of the connection."""

    SERVER = auto()
    CLIENT = auto()


class State(Enum):
    """The state of one side."""

    AWAITING_CONNECT = auto()
    """Server: no packet has arrived."""
    AWAITING_ACCEPT = auto()
    """Server: CONNECT arrived, and the application has not answered."""
    AUTHENTICATING = auto()
    """Server: AUTH packets are being exchanged before the CONNACK."""
    AWAITING_CONNACK = auto()
    """Client: CONNECT is sent."""
    CONNECTED = auto()
    """Both: a successful CONNACK was sent or received."""
    CLOSED = auto()
    """Both: the final state."""


_BOTH_WAYS = (P.PUBLISH, P.PUBACK, P.PUBREC, P.PUBREL, P.PUBCOMP, P.DISCONNECT, P.AUTH)

RECEIVABLE: dict[tuple[Side, State], frozenset[P]] = {
    (Side.SERVER, State.AWAITING_CONNECT): frozenset({P.CONNECT}),  # [MQTT-3.1.0-1]
    (Side.SERVER, State.AWAITING_ACCEPT): frozenset(),
    (Side.SERVER, State.AUTHENTICATING): frozenset({P.AUTH, P.DISCONNECT}),  # [MQTT-3.1.2-30]
    (Side.SERVER, State.CONNECTED): frozenset(  # a second CONNECT is an error [MQTT-3.1.0-2]
        {*_BOTH_WAYS, P.SUBSCRIBE, P.UNSUBSCRIBE, P.PINGREQ}
    ),
    (Side.SERVER, State.CLOSED): frozenset(),
    (Side.CLIENT, State.AWAITING_CONNACK): frozenset({P.CONNACK, P.AUTH}),  # [MQTT-3.2.0-1]
    (Side.CLIENT, State.CONNECTED): frozenset({*_BOTH_WAYS, P.SUBACK, P.UNSUBACK, P.PINGRESP}),
    (Side.CLIENT, State.CLOSED): frozenset(),
}
"""The packet types allowed in each state. With an empty set, nothing is read."""

RECEIVABLE_BITS: dict[tuple[Side, State], int] = {
    key: sum(1 << kind for kind in kinds) for key, kinds in RECEIVABLE.items()
}
"""The same as a bit mask (bit n for packet type n), for the hot path."""
