"""How to reach a Kafka cluster: the one value that every client is made from."""

from __future__ import annotations

import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from sluicemq.kafka_config.errors import KafkaConfigError, NoServersError
from sluicemq.kafka_config.security import Login, Tls

CONFIG_VARIABLE = "SLUICEMQ_KAFKA_CONFIG"
TIMEOUT_MS = 10_000
"""A frozen broker sends no reset. Clients leave it soon after Kafka has moved its partitions, which takes 9 s."""

IDLE_MS = 180_000
"""Load balancers forget an idle connection without a reset, Azure's after 4 minutes."""


@dataclass(frozen=True)
class KafkaConnection:
    """Bootstrap servers and credentials. It is self-contained, so it can be pickled to a Spark executor."""

    bootstrap: str
    """`host:port,host:port`."""
    config_file: Path | None = None
    """The client properties it was loaded from; child processes get this path, never the secrets."""
    tls: Tls | None = field(default=None, repr=False)
    login: Login | None = field(default=None, repr=False)
    compression: str | None = None
    """The producers' `compression.type`."""
    timeout_ms: int = TIMEOUT_MS
    """How long a broker may take to answer one request."""
    ignored: tuple[str, ...] = ()
    """Properties of the file that have no effect."""
    idle_ms: int = IDLE_MS
    """After which a client closes an unused connection."""

    @classmethod
    def load(cls, bootstrap: str | None, config_file: str | Path | None = None) -> KafkaConnection:
        """Read a client.properties file in Java or librdkafka spelling.

        Args:
            bootstrap: Overrides the file's `bootstrap.servers`.
            config_file: Defaults to `SLUICEMQ_KAFKA_CONFIG`. With neither, the connection is plaintext.

        Raises:
            KafkaConfigError: The file cannot be used, or the bootstrap servers are missing or invalid.
        """
        connection = cls("")
        if named := config_file or os.environ.get(CONFIG_VARIABLE):
            path = Path(named).expanduser().absolute()
            connection = cls(config_file=path, **_read_file(path))
        # Both client families accept `SASL_SSL://host:port`; kafka-python does not.
        servers = [
            server.strip().rpartition("://")[2] for server in (bootstrap or connection.bootstrap).split(",")
        ]
        if not any(servers):
            raise NoServersError(
                "No Kafka bootstrap servers: pass --kafka HOST:PORT, or set bootstrap.servers in --kafka-config."
            )
        for server in servers:
            _check_port(server)
        return replace(connection, bootstrap=",".join(filter(None, servers)))

    @property
    def protocol(self) -> str:
        """Kafka's `security.protocol`."""
        return ("SASL_" if self.login else "") + ("SSL" if self.tls else "PLAINTEXT")

    def __str__(self) -> str:
        return self.bootstrap


def _check_port(server: str) -> None:
    _, colon, port = server.rpartition("]")[2].rpartition(":")
    if colon and not (port.isascii() and port.isdigit() and int(port) < 1 << 16):
        raise KafkaConfigError(
            f"The Kafka address {server!r} has no valid port: give a number, such as 9092."
        )


def _read_file(path: Path) -> dict[str, Any]:
    try:  # The wheel for Spark jobs has the libraries that read the file only as an extra.
        from sluicemq.kafka_config.properties.client_file import read_client_file

        return read_client_file(path)
    except ModuleNotFoundError as error:
        raise KafkaConfigError(
            f"Reading {path} needs {error.name}: pip install 'sluicemq-spark[kafka-config]'."
        ) from None


Kafka = KafkaConnection | str
"""A connection, or bootstrap servers to be used with the file in `SLUICEMQ_KAFKA_CONFIG`, if that is set."""


def resolve(kafka: Kafka) -> KafkaConnection:
    """The connection that `kafka` stands for."""
    return KafkaConnection.load(kafka) if isinstance(kafka, str) else kafka
