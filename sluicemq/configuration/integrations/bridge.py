"""The tables `[broker]` and `[bridge.NAME]`."""

import re
from dataclasses import dataclass, field
from typing import Annotated, Literal, Self
from urllib.parse import urlsplit

from pydantic import BeforeValidator, Field, model_validator

from sluicemq.configuration.integrations.values import (
    ONE_OR_MORE,
    Pattern,
    Rate,
    Secret,
    Table,
    Tls,
    Topic,
    parsed_by,
)
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, SHARE_PREFIX, validate_topic
from sluicemq.telemetry.addresses import address_text

_PORTS = {"mqtt": 1883, "mqtts": 8883, "ws": 80, "wss": 443}


@dataclass(frozen=True)
class BrokerUrl:
    """The address of an MQTT listener."""

    host: str
    port: int
    is_tls: bool = False
    path: str | None = field(default=None, repr=False)
    """Only for WebSocket. It includes any query, which may be secret."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises `ValueError`, which does not quote the URL."""
        if "@" in text:
            raise ValueError("move the login from the URL to username and password")
        try:
            url = urlsplit(text.strip())
            is_websocket = url.scheme.startswith("ws")
            path = (url.path or "/mqtt") + (url.query and f"?{url.query}")
            has_valid_path = is_websocket or not (url.path.strip("/") or url.query)
            if url.scheme in _PORTS and url.hostname and has_valid_path and not re.search(r"[^!-~]", path):
                url.hostname.encode("idna")
                port = url.port or _PORTS[url.scheme]
                return cls(url.hostname, port, url.scheme in ("mqtts", "wss"), path if is_websocket else None)
        except ValueError:
            pass
        raise ValueError("write mqtt://HOST[:PORT] or ws://HOST[:PORT][/PATH], with mqtts or wss for TLS")

    def __str__(self) -> str:
        scheme = ("mqtt" if self.path is None else "ws") + ("s" if self.is_tls else "")
        return f"{scheme}://{address_text(self.host, self.port)}"


def _prefix(text: str) -> str:
    if text:
        validate_topic(text)
        if not text.endswith("/"):
            raise ValueError("end a prefix with /")
    return text


Urls = Annotated[
    tuple[Annotated[BrokerUrl, parsed_by(BrokerUrl.parse)], ...], Field(min_length=1), ONE_OR_MORE
]
Prefix = Annotated[str, parsed_by(_prefix)]


class Broker(Tls):
    """How to connect to an MQTT broker."""

    url: Urls = (BrokerUrl("127.0.0.1", _PORTS["mqtt"]),)
    """Several addresses of one cluster are tried in turn."""
    username: str | None = None
    password: Secret | None = None
    keep_alive_seconds: int = Field(default=15, ge=1, le=65_535)
    alpn: str | None = Field(default=None, pattern=r"^[!-~]{1,255}$")
    """The protocol name for the TLS handshake."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        if self.password and self.username is None:
            raise ValueError("a password needs a username")
        if (self.ca_file or self.cert_file or self.alpn) and not all(url.is_tls for url in self.url):
            raise ValueError("certificates and alpn need a url that begins with mqtts:// or wss://")
        return self


class BridgedTopics(Table):
    """A tree of topics, which has one prefix here and another on the remote broker."""

    filter: Pattern
    direction: Literal["out", "in", "both"] = "out"
    local_prefix: Prefix = ""
    remote_prefix: Prefix = ""
    qos: Literal[0, 1] = 1
    """The highest."""
    remote_topic: Topic | None = None
    """The remote name of the one topic that `filter` is."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        has_wildcard = not {"+", "#"}.isdisjoint(self.filter.filter)
        if self.remote_topic and (has_wildcard or self.local_prefix or self.remote_prefix):
            raise ValueError("remote_topic renames one topic: remove the prefixes and the filter's wildcards")
        for prefix, inward in (
            (self.local_prefix, "out"),
            (self.remote_prefix or self.remote_topic or "", "in"),
        ):
            if prefix.startswith((SHARE_PREFIX, EXCLUSIVE_PREFIX)) and self.direction != inward:
                raise ValueError(f'{prefix!r} can only be subscribed to: set direction = "{inward}"')
            if prefix.startswith(SHARE_PREFIX) and not re.match(r"\$share/[^/]+/", prefix):
                raise ValueError("write a shared prefix as $share/GROUP/")
        return self


class Bridge(Broker):
    """A remote broker, and what is exchanged with it."""

    url: Urls
    topics: tuple[BridgedTopics, ...] = Field(min_length=1)
    version: Annotated[
        Literal["5", "3.1.1"], BeforeValidator(lambda version: str(version).removesuffix(".0"))
    ] = "5"
    client_id: str | None = Field(default=None, min_length=1)
    """On the remote broker; by default the same as here."""
    try_private: bool = True
    """Whether MQTT 3.1.1 first tries Mosquitto's bridge flag."""
    max_in_flight: int = Field(default=1_000, ge=1, le=10_000)
    """Unacknowledged publishes to the remote broker."""
    max_disconnects: int | None = Field(default=None, ge=1)
    """A message is diverted when the remote broker has closed this many connections on it. Without it, only while
    the broker accepts others."""
    max_rate: Rate | None = None
    retain: bool = True
    """False clears RETAIN on outbound messages."""
    state_topic: Topic | None = None
    """On the remote broker: 1 while the bridge is connected, and 0 as its will."""
    local_state_topic: Topic | None = None
    """The same in SluiceMQ."""
    dead_letter_topic: Topic | None = None
