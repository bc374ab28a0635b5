"""What a node knows about one client, on demand.

The request is a record of `tbmq.client.disconnect.<node>` under a key that no client id can be. The node answers with a
`CommandAnswer`. Neither holds a payload, and a client that nobody asks about costs no record.
"""

from dataclasses import dataclass

from sluicemq.contracts import typed_json
from sluicemq.contracts.client_drops import ClientDrops

KEY = b"\0activity"
SUBSCRIBE, PUBLISH = "subscribe", "publish"
"""The actions that can be refused."""


@dataclass(frozen=True, slots=True)
class ActivityWanted:
    """Asks a node about a client."""

    command: str
    """The key of the answer."""
    client_id: str
    topic: str | None = None
    """A topic to test against the client's rules."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """A filter or a publish that the node has refused."""

    action: str
    """`SUBSCRIBE` or `PUBLISH`."""
    name: str
    """The filter or the topic; a long one is cut. It is untrusted text."""
    reason: str
    """The name of an MQTT 5 reason code, such as `not_authorized`."""
    count: int
    last_at_ms: int


@dataclass(frozen=True, slots=True)
class Unacknowledged:
    """A message that was sent and is not acknowledged yet."""

    topic: str
    """A long one is cut."""
    qos: int
    packet_id: int
    since_ms: int


@dataclass(frozen=True, slots=True)
class Traffic:
    """One connection, since its CONNECT. Times are ms since 1970."""

    messages_in: int = 0
    """PUBLISH packets from the client, including refused ones."""
    messages_out: int = 0
    """PUBLISH packets to the client, including repeated ones."""
    bytes_in: int = 0
    bytes_out: int = 0
    """Both count all MQTT packets."""
    last_packet_at_ms: int = 0
    """Of any packet from the client, including PINGREQ."""
    last_in_at_ms: int | None = None
    last_out_at_ms: int | None = None
    """Of the last message in each direction."""
    in_flight: int = 0
    window: int = 0
    """How many messages may be in flight now."""
    queued: int = 0
    """Messages in the node's memory that wait for the window. A persistent session's are in its log instead."""
    oldest: Unacknowledged | None = None
    is_slow: bool = False
    """Whether the client has left so much unread that QoS 0 is dropped."""
    is_topic_allowed: bool = True
    """Whether its rules let it receive the request's topic."""


@dataclass(frozen=True, slots=True)
class ClientActivity:
    """A node's answer."""

    traffic: Traffic | None = None
    """Null if the client is not connected to this node."""
    drops: tuple[ClientDrops, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    """The last few, newest first. Like the drops, they outlast the connection."""


def encode_request(wanted: ActivityWanted) -> tuple[bytes, bytes]:
    """Key and value."""
    return KEY, typed_json.dump(wanted)


def decode_request(value: bytes | None) -> ActivityWanted:
    """Read a value; raises `RecordError`."""
    return typed_json.load(ActivityWanted, value, "a request for a client's activity")
