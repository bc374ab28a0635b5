"""A gateway's listeners."""

from enum import StrEnum
from typing import Annotated

from pydantic import Field, SecretStr

from sluicemq.configuration.model import Env, Section
from sluicemq.configuration.values import (
    Names,
    OptionalBool,
    OptionalPath,
    Port,
)


class ClientAuth(StrEnum):
    """Whether clients present a certificate."""

    OFF = "off"
    OPTIONAL = "optional"
    """A certificate must be valid if one is presented."""
    REQUIRED = "required"


class ListenerSection(Section):
    """The plaintext listeners, and what all listeners share. They default to loopback, as authentication is off."""

    table = "gateway"

    tcp_enabled: Annotated[bool, Env("LISTENER_TCP_ENABLED", security=True)] = True
    """Accept MQTT over plain TCP."""
    host: Annotated[str, Env("LISTENER_TCP_BIND_ADDRESS")] = "127.0.0.1"
    """Address of the TCP listener."""
    port: Annotated[Port, Env("LISTENER_TCP_BIND_PORT")] = 1883
    """Port of the TCP listener; 0 picks a free one."""
    tcp_proxied: Annotated[OptionalBool, Env("MQTT_TCP_PROXY_PROTOCOL_ENABLED")] = None
    """Overrides `proxied` for the TCP listener."""
    tcp_max_connections: Annotated[int, Field(ge=0), Env("SLUICEMQ_TCP_MAX_CONNECTIONS")] = 0
    """Concurrent TCP connections, handshakes included; more are closed at once. 0 for no limit."""

    ws_enabled: Annotated[bool, Env("LISTENER_WS_ENABLED")] = False
    """Accept MQTT over WebSocket."""
    ws_host: Annotated[str, Env("LISTENER_WS_BIND_ADDRESS")] = "127.0.0.1"
    """Address of the WebSocket listener."""
    ws_port: Annotated[Port, Env("LISTENER_WS_BIND_PORT")] = 8084
    """Port of the WebSocket listener; 0 picks a free one."""
    ws_proxied: Annotated[OptionalBool, Env("MQTT_WS_PROXY_PROTOCOL_ENABLED")] = None
    """Overrides `proxied` for the WebSocket listener."""
    ws_max_connections: Annotated[int, Field(ge=0), Env("SLUICEMQ_WS_MAX_CONNECTIONS")] = 0
    """Concurrent WebSocket connections, handshakes included; more are closed at once. 0 for no limit."""
    ws_origins: Names = ()
    """Comma-separated origins, such as `https://app.example`, whose web pages may use a WebSocket listener without
    authentication; `*` for all. Pages from loopback or from the listener's own address always may."""

    proxied: Annotated[bool, Env("MQTT_PROXY_PROTOCOL_ENABLED")] = False
    """Require a PROXY protocol header on all listeners."""
    trusted_proxies: Names = ()
    """Comma-separated addresses and networks of the HTTP proxies whose `X-Forwarded-For` names a WebSocket client."""
    handshake_timeout: Annotated[float, Field(gt=0), Env("SLUICEMQ_HANDSHAKE_TIMEOUT_SEC")] = 30.0
    """Seconds for the PROXY header and the client's first byte, and again for the TLS handshake."""
    preferred_clients: Names = ()
    """Comma-separated source networks, such as `10.1.0.0/16`, and listeners (`tcp`, `tls`, `ws`, `wss`), whose clients
    do not wait behind the others in a reconnect storm. Name those of your backends and integrations."""


class TlsSection(Section):
    """The listeners with TLS."""

    table = "gateway"
    security = True

    tls_enabled: Annotated[bool, Env("LISTENER_SSL_ENABLED")] = False
    """Accept MQTT over TLS 1.2 and 1.3."""
    tls_host: Annotated[str, Env("LISTENER_SSL_BIND_ADDRESS")] = "127.0.0.1"
    """Address of the TLS listener."""
    tls_port: Annotated[Port, Env("LISTENER_SSL_BIND_PORT")] = 8883
    """Port of the TLS listener; 0 picks a free one."""
    tls_proxied: Annotated[OptionalBool, Env("MQTT_SSL_PROXY_PROTOCOL_ENABLED")] = None
    """Overrides `proxied` for the TLS listener."""
    tls_max_connections: Annotated[int, Field(ge=0), Env("SLUICEMQ_SSL_MAX_CONNECTIONS")] = 0
    """Concurrent TLS connections, handshakes included; more are closed at once. 0 for no limit."""
    tls_certificate: Annotated[OptionalPath, Env("LISTENER_SSL_PEM_CERT")] = None
    """PEM file with the server certificate, followed by its intermediates. Required for TLS."""
    tls_key: Annotated[OptionalPath, Env("LISTENER_SSL_PEM_KEY")] = None
    """PEM file with the private key, unless `tls_certificate` contains it."""
    tls_key_password: Annotated[SecretStr | None, Env("LISTENER_SSL_PEM_KEY_PASSWORD")] = None
    """Password of that key."""
    tls_client_auth: Annotated[ClientAuth, Env("SLUICEMQ_SSL_CLIENT_AUTH")] = ClientAuth.OFF
    """Client certificates: `off`, `optional` (verified if presented) or `required`."""
    tls_client_authorities: Annotated[OptionalPath, Env("SLUICEMQ_SSL_CLIENT_CA")] = None
    """PEM file with the CAs of client certificates. Required unless those are `off`."""

    wss_enabled: Annotated[bool, Env("LISTENER_WSS_ENABLED")] = False
    """Accept MQTT over WebSocket over TLS."""
    wss_host: Annotated[str, Env("LISTENER_WSS_BIND_ADDRESS")] = "127.0.0.1"
    """Address of the WSS listener."""
    wss_port: Annotated[Port, Env("LISTENER_WSS_BIND_PORT")] = 8085
    """Port of the WSS listener; 0 picks a free one."""
    wss_proxied: Annotated[OptionalBool, Env("MQTT_WSS_PROXY_PROTOCOL_ENABLED")] = None
    """Overrides `proxied` for the WSS listener."""
    wss_max_connections: Annotated[int, Field(ge=0), Env("SLUICEMQ_WSS_MAX_CONNECTIONS")] = 0
    """Concurrent WSS connections, handshakes included; more are closed at once. 0 for no limit."""
    wss_certificate: Annotated[OptionalPath, Env("LISTENER_WSS_PEM_CERT")] = None
    """Certificate chain for WSS. Without it, the TLS listener's certificate, key and password are used."""
    wss_key: Annotated[OptionalPath, Env("LISTENER_WSS_PEM_KEY")] = None
    """PEM file with the private key, unless `wss_certificate` contains it."""
    wss_key_password: Annotated[SecretStr | None, Env("LISTENER_WSS_PEM_KEY_PASSWORD")] = None
    """Password of that key."""
    wss_client_auth: Annotated[ClientAuth, Env("SLUICEMQ_WSS_CLIENT_AUTH")] = ClientAuth.OFF
    """Client certificates for WSS. Independent of `tls_client_auth`, because browsers would prompt for one."""
    wss_client_authorities: Annotated[OptionalPath, Env("SLUICEMQ_WSS_CLIENT_CA")] = None
    """CAs of client certificates for WSS; defaults to `tls_client_authorities`."""

    client_revocations: Annotated[OptionalPath, Env("SLUICEMQ_SSL_CLIENT_CRL")] = None
    """PEM file with a current revocation list from each CA that issues client certificates, for TLS and WSS."""
    certificates_interval: Annotated[float, Field(ge=0), Env("SLUICEMQ_CERTIFICATES_INTERVAL_SEC")] = 10.0
    """Seconds between checks of the PEM files for changes; 0 reloads only on SIGHUP."""
