"""An edge's rate limits, buffer limit, subscription quotas and session lifetimes."""

from typing import Annotated

from pydantic import Field

from sluicemq.configuration.model import Env, Section
from sluicemq.contracts.session_event import NEVER


class LimitSection(Section):
    """Rates are written `count:seconds,count:seconds`."""

    table = "gateway"

    incoming_rate_enabled: Annotated[bool, Env("MQTT_INCOMING_RATE_LIMITS_ENABLED")] = False
    """Limit each client's publishes. Above the rate, MQTT 5 clients get 0x97 (QoS 0 is dropped) and stay connected;
    older clients are disconnected."""
    incoming_rate_config: Annotated[str, Env("MQTT_INCOMING_RATE_LIMITS_CLIENT_CONFIG")] = "10:1,300:60"
    """Publish rate per client."""
    outgoing_rate_enabled: Annotated[bool, Env("MQTT_OUTGOING_RATE_LIMITS_ENABLED")] = False
    """Limit deliveries to each client. Above the rate, QoS 0 is dropped and QoS 1 and 2 wait in order."""
    outgoing_rate_config: Annotated[str, Env("MQTT_OUTGOING_RATE_LIMITS_CLIENT_CONFIG")] = "10:1,300:60"
    """Delivery rate per client. TBMQ applies it to QoS 0 only."""
    stored_rate_enabled: Annotated[bool, Env("MQTT_DEVICE_PERSISTED_MSGS_RATE_LIMITS_ENABLED")] = False
    """Limit QoS 1 and 2 deliveries to each persistent DEVICE. Above the rate, messages wait."""
    stored_rate_config: Annotated[str, Env("MQTT_DEVICE_PERSISTED_MSGS_RATE_LIMITS_CONFIG")] = "100:1,1000:60"
    """Persistent delivery rate per client. In TBMQ it is per cluster."""
    total_rate_enabled: Annotated[bool, Env("MQTT_TOTAL_RATE_LIMITS_ENABLED")] = False
    """Limit all publishes and deliveries together. Excess publishes are treated as above a client's rate, and QoS 0
    deliveries are dropped; QoS 1 and 2 deliveries count but never wait."""
    total_rate_config: Annotated[str, Env("MQTT_TOTAL_RATE_LIMITS_CONFIG")] = "1000:1,50000:60"
    """Total rate per gateway. In TBMQ it is per cluster, so divide that by the number of gateways."""
    connection_rate: Annotated[str, Env("SLUICEMQ_CONNECTION_RATE_LIMITS")] = ""
    """Rate of new connections per gateway; more wait for their turn. A reconnect storm needs no such limit."""
    address_rate: Annotated[str, Env("SLUICEMQ_ADDRESS_CONNECTION_RATE_LIMITS")] = ""
    """Rate of new connections per address (IPv6: per /64); more are closed. Behind a proxy it needs `proxied`."""
    max_total_unsent_bytes: Annotated[int, Field(ge=65_536)] = 256 << 20
    """Bytes of QoS 0 messages buffered for all slow clients. Above it, those behind the longest lose theirs.
    Clean sessions may hold as much again of QoS 1 and 2; above that, those that hold the most are disconnected."""
    max_subscriptions: Annotated[int, Field(ge=0)] = 100_000
    """Subscriptions per client, unless its credentials have their own limit; more get 0x97. 0 for no limit."""
    max_subscription_bytes: Annotated[int, Field(ge=0)] = 32 << 20
    """Bytes of a client's subscriptions, each counted as its filter and the client id; 0 for no limit."""
    max_filter_shapes: Annotated[int, Field(ge=0)] = 256
    """Different arrangements of `+` and `#` in a client's filters; each slows all routing. 0 for no limit."""
    max_session_expiry: Annotated[
        int, Field(ge=0, le=NEVER), Env("MQTT_CLIENT_SESSION_EXPIRY_MAX_EXPIRY_INTERVAL")
    ] = 604_800
    """Longest MQTT 5 session expiry in seconds, announced in CONNACK to clients that ask for more; 0 for no limit."""
    session_ttl: Annotated[int, Field(ge=0, le=NEVER), Env("MQTT_CLIENT_SESSION_EXPIRY_TTL")] = 604_800
    """Seconds until an offline MQTT 3 session expires; 0 keeps it until a clean start."""
