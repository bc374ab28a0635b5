"""Protocol limits of servers and clients."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ServerLimits:
    """A server's limits, shared by all its connections."""

    maximum_packet_size: int = 1_048_576
    """The largest packet in bytes that is read, with its fixed header."""
    receive_maximum: int = 1_000
    """Unacknowledged QoS 1 and 2 publishes allowed from an MQTT 5.0 client."""
    topic_alias_maximum: int = 10
    """The highest topic alias that is accepted; 0 switches them off."""
    sent_topic_aliases: int = 10
    """Outbound topic aliases per connection, up to the client's maximum; 0 disables them."""
    check_payload_format: bool = False
    """Whether to reject a CONNECT whose will is marked as UTF-8 but is not."""
    response_information: str | None = None
    """The response topic prefix for clients that request it. `${clientid}` is replaced by the client id."""
    maximum_in_flight: int = 1_000
    """In-flight deliveries per client, even if its Receive Maximum is higher."""
    maximum_queued: int = 1_000
    """Messages queued for the in-flight window."""
    maximum_queued_bytes: int = 1_048_576
    """Bytes of topics, payloads and properties in that queue."""
    maximum_held_bytes: int = 393_216
    """Bytes that may wait for the CONNACK, or for earlier packets, before reading pauses. Also the largest packet
    before authentication: the five fields of a CONNECT and its properties, at 64 KiB each."""
    keep_alive_cap: int = 600
    """The longest keep alive in seconds for MQTT 5.0, announced when it changes the client's; 0 switches it off."""
    connect_timeout: float = 10.0
    """Seconds from the connection's start to a complete CONNECT."""
    strict_3_1_client_id: bool = True
    """Whether MQTT 3.1 clients are held to ids of 1 to 23 characters."""
    maximum_qos: int = 2
    """The highest QoS of a client's publishes and will."""
    retain_available: bool = True
    """Whether they may have RETAIN."""


@dataclass(frozen=True, slots=True)
class ClientLimits:
    """A client's own limits. Those for the server are in its CONNECT."""

    maximum_in_flight: int = 65_535
    """In-flight publishes, even if the server's Receive Maximum is higher."""
    maximum_queued: int = 1_000_000
    """Messages queued for the in-flight window."""
    maximum_queued_bytes: int = 268_435_456
    """Bytes of topics, payloads and properties in that queue."""
    checks_receive_maximum: bool = True
    """Whether a server that exceeds it is disconnected."""
    confirms_at_once: bool = False
    """Whether messages are acknowledged on arrival, without ``confirm_publish``."""
