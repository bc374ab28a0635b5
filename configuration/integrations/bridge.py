"""The tables `[broker]` and `[bridge.NAME]`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal, Self
from urllib.parse import urlsplit

from pydantic import BeforeValidator, Field, model_validator

from configuration.integrations.values import ONE_OR_MORE, Pattern, Secret, Table, Tls, Topic, parsed_by
from sluicemq.formats.topics import validate_topic
from telemetry.addresses import address_text

_PORTS = {"mqtt": 1883, "mqtts": 8883}


@dataclass(frozen=True)
class BrokerUrl:
    """The address of an MQTT listener."""

    host: str
    port: int
    is_tls: bool = False

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises `ValueError`, which does not quote the URL."""
        if "@" in text:
            raise ValueError("move the login from the URL to username and password")
        try:
            url = urlsplit(text.strip())
            if url.scheme in _PORTS and url.hostname and not (url.path.strip("/") or url.query):
                url.hostname.encode("idna")
                return cls(url.hostname, url.port or _PORTS[url.scheme], url.scheme == "mqtts")
        except ValueError:
            pass
        raise ValueError("write mqtt://HOST[:PORT], or mqtts://HOST[:PORT] for TLS")

    def __str__(self) -> str:
        return f"{'mqtts' if self.is_tls else 'mqtt'}://{address_text(self.host, self.port)}"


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

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        if self.password and self.username is None:
            raise ValueError("a password needs a username")
        if (self.ca_file or self.cert_file) and not all(url.is_tls for url in self.url):
            raise ValueError("certificates need a url that begins with mqtts://")
        return self


class BridgedTopics(Table):
    """A tree of topics, which has one prefix here and another on the remote broker."""

    filter: Pattern
    direction: Literal["out", "in", "both"] = "out"
    local_prefix: Prefix = ""
    remote_prefix: Prefix = ""
    qos: Literal[0, 1] = 1
    """The highest."""


class Bridge(Broker):
    """A remote broker, and what is exchanged with it."""

    url: Urls
    topics: tuple[BridgedTopics, ...] = Field(min_length=1)
    version: Annotated[Literal["5", "3.1.1"], BeforeValidator(lambda one: str(one).removesuffix(".0"))] = "5"
    client_id: str | None = Field(default=None, min_length=1)
    """On the remote broker; by default the same as here."""
    try_private: bool = True
    """Whether MQTT 3.1.1 first tries Mosquitto's bridge flag."""
    max_in_flight: int = Field(default=1_000, ge=1, le=10_000)
    """Unacknowledged publishes to the remote broker."""
    max_disconnects: int | None = Field(default=None, ge=1)
    """A message is diverted when the remote broker has closed this many connections on it. By default it waits."""
    dead_letter_topic: Topic | None = None
