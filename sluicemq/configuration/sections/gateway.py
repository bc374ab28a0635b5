"""An edge's settings, apart from listeners, limits and authentication."""

from typing import Annotated, Any, Literal

from pydantic import Field

from sluicemq.configuration.model import Env, Section
from sluicemq.configuration.values import ANY_BASE, OptionalPath


class EdgeSection(Section):
    """The part of a gateway that serves MQTT clients."""

    table = "gateway"

    role: Literal["combined", "edge"] = "combined"
    """`combined` runs a coordinator in the same process; `edge` only terminates MQTT."""
    lease: Annotated[float, Field(ge=1, le=86_400), Env("SLUICEMQ_LEASE_SEC")] = 60.0
    """Seconds that an edge may be unreachable before its clients count as disconnected; 1 to 86400. It is capped at
    nine tenths of its topics' retention, by default at 3240."""
    drain_seconds: Annotated[float, Field(ge=0), Env("SLUICEMQ_DRAIN_SEC")] = 0.0
    """Seconds over which a gateway disconnects its clients after SIGTERM; 0 disconnects all at once."""
    spool: OptionalPath = None
    """Directory in which an edge stores publishes, so that it keeps accepting them while Kafka is unreachable."""
    spool_max_bytes: Annotated[int, Field(ge=65_536)] = 1 << 30
    """Size of the spool at which acknowledgements stop."""
    spool_qos2: bool = False
    """Also spool QoS 2 of persistent sessions. Exactly once only if those clients use no other node."""
    application_clients: str | None = None
    """Regular expression for the whole id of APPLICATION clients. Use the same on all gateways."""
    application_id_validation: Annotated[bool, Env("TB_APP_PERSISTED_MSG_CLIENT_ID_VALIDATION")] = True
    """Name an APPLICATION's Kafka topic by a hash if its id is not 1 to 100 letters and digits. If false, such a
    client gets no topic and no persistent session."""
    application_replay_rate: Annotated[float, Field(ge=0)] = 0.0
    """Messages per second at which a reconnected APPLICATION receives its backlog; 0 for no limit."""


class MqttSection(Section):
    """The choices that MQTT leaves to the server."""

    table = "gateway"

    max_qos: Annotated[int, Field(ge=0, le=2)] = 2
    """Highest QoS of publishes, wills and new subscriptions, announced as Maximum QoS. Use the same on all gateways."""
    retain_available: bool = True
    """Allow publishes and wills with RETAIN, announced as Retain Available. Use the same on all gateways."""
    max_in_flight: Annotated[int, Field(ge=1, le=65_535), Env("MQTT_MAX_IN_FLIGHT_MSGS")] = 1_000
    """Unacknowledged QoS 1 and 2 messages per client and direction, announced as Receive Maximum."""
    max_queued: Annotated[int, Field(ge=0), Env("MQTT_MAX_QUEUED_MSGS")] = 10_000
    """QoS 1 and 2 messages queued behind a client's in-flight window before it is disconnected."""
    max_queued_bytes: Annotated[int, Field(ge=0), Env("MQTT_MAX_QUEUED_BYTES")] = 16 << 20
    """Bytes of messages queued for a client before it is disconnected."""
    max_unsent_bytes: Annotated[int, Field(ge=65_536), Env("MQTT_MAX_UNSENT_BYTES")] = 64 << 20
    """Bytes buffered for a client's socket before QoS 0 messages to it are dropped."""
    max_held_bytes: Annotated[int, Field(ge=65_536), Env("MQTT_MAX_HELD_BYTES")] = 64 << 20
    """Bytes of all clients' publishes waiting for Kafka before reading from publishers pauses."""
    keep_alive_max: Annotated[int, Field(ge=1, le=65_535), Env("MQTT_KEEP_ALIVE_MAX_SEC")] = 600
    """Longest keep alive of an MQTT 5 client in seconds, announced as Server Keep Alive."""
    connect_timeout: Annotated[float, Field(gt=0), Env("MQTT_CONNECT_TIMEOUT_SEC")] = 10.0
    """Seconds for a new connection to send CONNECT, after any TLS handshake."""
    topic_alias_max: Annotated[int, Field(ge=0, le=65_535), Env("MQTT_TOPIC_ALIAS_MAX")] = 10
    """Topic aliases that an MQTT 5 publisher may use."""
    topic_alias_out_max: Annotated[int, Field(ge=0, le=65_535)] = 10
    """Aliases for the first topics sent to an MQTT 5 client, as far as its CONNECT allows."""
    check_payload_format: bool = False
    """Reject messages and wills that are marked as UTF-8 but are not, with 0x99; at QoS 0 they are dropped."""
    response_information: str | None = None
    """Response topic prefix offered to MQTT 5 clients that request it, such as `replies/${clientid}/`; not enforced."""
    denied_filters: Annotated[str, Env(security=True, separator=",")] = ""
    """Comma-separated filters that no client may subscribe to, shared and exclusive forms included. They are compared
    literally, so other filters may match the same topics. Use the same on all gateways."""
    denied_reason: Annotated[Literal[0x80, 0x83, 0x87], ANY_BASE, Env("SLUICEMQ_DENIED_REASON_CODE")] = 0x87
    """SUBACK reason code for a denied filter: 0x87, 0x83 or 0x80. MQTT 3 clients always get 0x80."""


class TopicSection(Section):
    """Topics that begin with `$`, and automatic subscriptions."""

    table = "gateway"

    sys_client_events: bool = True
    """Publish connects and disconnects under `$SYS`."""
    auto_subscribe: Any = ()
    """Subscriptions that every client gets on connecting, as a JSON list."""
    delayed_available: bool = True
    """Allow publishes to `$delayed/<seconds>/<topic>`. Use the same on all gateways."""
    exclusive_subscriptions: bool = False
    """Allow `$exclusive/<filter>`, which one client in the cluster holds at a time. Use the same on all gateways."""
    sparkplug_aware: bool = False
    """Also retain each Sparkplug B birth under `$sparkplug/certificates/`. Use the same on all gateways."""
