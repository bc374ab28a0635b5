"""Which properties of a client.properties file are applied, rejected or ignored."""

from __future__ import annotations

import difflib
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from sluicemq.formats.text_files import TextFileError
from sluicemq.kafka_config.errors import KafkaConfigError
from sluicemq.kafka_config.properties.parsing import Properties
from sluicemq.kafka_config.properties.sasl import read_login

_PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
_TIMEOUTS_MS = range(2_000, 300_001)  # above a fetch's wait, and within librdkafka's limit
_SHORTEST_IDLE_MS, _LONGEST_IDLE_MS = 1_000, (1 << 31) - 1

_LOSS = "acknowledged messages could be lost"
_ORDER = "messages could be duplicated or reordered"
_GUARDED: dict[str, tuple[tuple[str, ...], str]] = {
    "acks": (("all", "-1"), _LOSS),
    "request.required.acks": (("all", "-1"), _LOSS),
    "enable.auto.commit": (("false",), _LOSS),
    "auto.offset.reset": (("earliest", "smallest", "beginning"), _LOSS),
    "delivery.timeout.ms": (("0", "2147483647"), _ORDER),
    "message.timeout.ms": (("0",), _ORDER),
    "enable.idempotence": (("true",), _ORDER),
    "partitioner": (("murmur2_random",), _ORDER),
    "partitioner.class": ((), _ORDER),
    "isolation.level": (("read_committed",), "aborted records would be delivered"),
    "allow.auto.create.topics": (("false",), "topics would be created with the wrong settings"),
    "transactional.id": ((), "components would fence each other"),
    "group.instance.id": ((), "components would fence each other"),
}
"""By property: the values that agree with the delivery guarantees, and what any other value would cause."""

_SECURITY = ("security.", "ssl.", "sasl.")
_SECURITY_TUNING = re.compile(
    r"ssl\.(protocol|enabled\.protocols|\w+manager\.algorithm)|sasl\.(kerberos\..*|login\..*\..*)"
)
_NAME = re.compile(r"[a-z]+(\.[a-z0-9]+)+|retries|debug")
"""Anything else may be the stray half of a secret, and is never printed."""


def read_client_file(path: Path) -> dict[str, Any]:
    """The fields of a `KafkaConnection` that a file sets.

    Raises:
        KafkaConfigError: It cannot be used.
    """
    try:
        return _read(Properties(path))
    except OSError as error:
        raise KafkaConfigError(f"Kafka config: cannot read {error.filename}: {error.strerror}.") from None
    except TextFileError as error:
        raise KafkaConfigError(f"Kafka config: {error}.") from None
    except KafkaConfigError as error:
        raise KafkaConfigError(f"Kafka config {path}: {error}.") from None


def _read(properties: Properties) -> dict[str, Any]:
    for name, (allowed, consequence) in _GUARDED.items():
        value = properties.take(name)
        if value is not None and value.lower() not in allowed:
            remedy = f"remove it or set it to {allowed[0]}" if allowed else "remove it"
            raise KafkaConfigError(f"{name} is rejected because {consequence}; {remedy}")
    fields = _read_security(properties)
    fields["bootstrap"] = properties.take("bootstrap.servers", "metadata.broker.list") or ""
    fields["compression"] = properties.take_choice(_CODECS, "compression.type", "compression.codec")
    if timeout := properties.take("socket.timeout.ms"):
        if not timeout.isdecimal() or int(timeout) not in _TIMEOUTS_MS:
            raise KafkaConfigError(f"socket.timeout.ms must be from {_TIMEOUTS_MS[0]} to {_TIMEOUTS_MS[-1]}")
        fields["timeout_ms"] = int(timeout)
    if (idle := properties.take("connections.max.idle.ms")) is not None:
        fields["idle_ms"] = _idle_ms(idle)
    fields["ignored"] = tuple(sorted({_printable(name) for name in properties.remaining}))
    return fields


def _idle_ms(text: str) -> int:
    """Java spells "never" as -1, and librdkafka as 0."""
    if not re.fullmatch(r"-?[0-9]{1,19}", text):
        raise KafkaConfigError("connections.max.idle.ms must be a whole number")
    return _LONGEST_IDLE_MS if int(text) <= 0 else min(max(int(text), _SHORTEST_IDLE_MS), _LONGEST_IDLE_MS)


def _read_security(properties: Properties) -> dict[str, Any]:
    protocol = properties.take_choice(_PROTOCOLS, "security.protocol")
    if protocol is None:
        _reject_implicit_plaintext(properties.remaining)
        return {}
    fields: dict[str, Any] = {}
    if protocol.endswith("SSL"):
        from sluicemq.kafka_config.properties.tls import (
            read_tls,  # only processes that use TLS pay for loading cryptography
        )

        fields["tls"] = read_tls(properties)
        _reject_unsupported(properties.remaining, "ssl.")
    if protocol.startswith("SASL"):
        fields["login"] = read_login(properties)
        _reject_unsupported(properties.remaining, "sasl.")
    return fields


def _reject_implicit_plaintext(remaining: Mapping[str, str]) -> None:
    names = [name.lower() for name in remaining]
    if any(name.startswith(_SECURITY) for name in names) or difflib.get_close_matches(
        "security.protocol", names, cutoff=0.75
    ):
        raise KafkaConfigError(
            f"security.protocol is missing or misspelled; set it to one of {', '.join(_PROTOCOLS)}"
        )


def _reject_unsupported(remaining: Mapping[str, str], prefix: str) -> None:
    """Ignoring a security property, such as a revocation list, would weaken the connection unnoticed."""
    for name in remaining:
        if name.startswith(prefix) and not _SECURITY_TUNING.fullmatch(name):
            raise KafkaConfigError(
                f"{_printable(name)} is not supported here; check its spelling or remove it"
            )


def _printable(name: str) -> str:
    return name if _NAME.fullmatch(name) else "(a malformed line)"
