"""The options that name the cluster of `mqtt_routes`.

Options appear in plans, so they hold only the path of the client properties. Spark creates a reader on the driver's
host and pickles it, with the loaded connection, to the executors, which therefore need no file.
"""

import difflib
from collections.abc import Collection, Mapping

from sluicemq.kafka_config.connection import resolve
from sluicemq.kafka_config.errors import KafkaConfigError
from sluicemq.kafka_io import Kafka, KafkaConnection
from sluicemq.kafka_io.preflight import check_access

_SHARED = ("kafka", "kafka_config", "topic_prefix", "check_access")


def check_options(options: Mapping[str, str], source: str, own: Collection[str]) -> None:
    """Raise `ValueError` for an option that is neither shared nor one of the source's own."""
    known = [*_SHARED, *own]
    for name in options:
        if name.lower() not in known:
            close = difflib.get_close_matches(name.lower(), known, 1)
            hint = f"did you mean {close[0]!r}? Its" if close else "its"
            raise ValueError(f"{source} has no option {name!r}: {hint} options are {', '.join(known)}")


def connection_options(kafka: Kafka) -> dict[str, str]:
    """The options that make a data source use this connection.

    Raises:
        KafkaConfigError: It has credentials that did not come from a file.
    """
    connection = resolve(kafka)
    if connection.config_file is not None:
        return {"kafka": connection.bootstrap, "kafka_config": str(connection.config_file)}
    if connection.tls or connection.login:
        raise KafkaConfigError(
            "The data source takes TLS and SASL settings from a file only: pass kafka_config."
        )
    return {"kafka": connection.bootstrap}


def load_connection(options: Mapping[str, str], source: str, topic: str) -> KafkaConnection:
    """The connection that a data source's options name, checked for read access to `topic`.

    Raises:
        ValueError: Neither option is set.
        KafkaIOError: The file cannot be used, or Kafka rejects the client.
    """
    bootstrap = options.get("kafka")
    config_file = options.get("kafka_config")
    if not bootstrap and not config_file:
        raise ValueError(
            f"{source} needs the option 'kafka' (HOST:PORT) or 'kafka_config' (client properties)"
        )
    connection = KafkaConnection.load(bootstrap, config_file)
    if options.get("check_access") != "false":
        check_access(connection, read=[topic])
    return connection
