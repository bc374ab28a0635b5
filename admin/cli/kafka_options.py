"""The options of every command that uses Kafka."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify
from admin.cli.local_stack import kafka_hint
from admin.errors import UsageError, reported_as
from sluicemq.contracts.topic_overrides import OVERRIDES_VARIABLE, RETENTION_VARIABLE, TopicOverrides
lazy from admin.kafka_errors import admin_errors
lazy from sluicemq.configuration.sources import file_table
lazy from sluicemq.configuration.startup import configured_text
lazy from sluicemq.contracts.kafka_topics import KafkaTopics
lazy from sluicemq.formats.errors import ContractError
lazy from sluicemq.kafka_config.connection import CONFIG_VARIABLE
lazy from sluicemq.kafka_config.errors import NoServersError
lazy from sluicemq.kafka_io import KafkaConnection
lazy from sluicemq.kafka_io.preflight import check_access
lazy from sluicemq.kafka_io.topics import configured_overrides
lazy from sluicemq.kafka_io.version_check import check_cluster

KafkaServers = Annotated[
    str | None,
    typer.Option(
        "--kafka",
        envvar="TB_KAFKA_SERVERS",
        help="Kafka bootstrap servers, HOST:PORT,HOST:PORT.",
        show_default="bootstrap.servers of --kafka-config",
    ),
]
ExistingKafka = Annotated[
    str | None,
    typer.Option(
        "--kafka",
        help="Use this existing Kafka cluster, HOST:PORT,HOST:PORT.",
        show_default="an embedded broker",
    ),
]
# Not typer's envvar: load_connection reads the setting, and `up` must know whether the flag itself was given.
KafkaConfig = Annotated[
    Path | None,
    typer.Option(
        "--kafka-config",
        metavar="FILE",
        help="Kafka client properties (TLS, SASL), in Java or librdkafka spelling.",
        show_default="$SLUICEMQ_KAFKA_CONFIG",
    ),
]
TopicPrefix = Annotated[
    str,
    typer.Option("--topic-prefix", envvar="TB_KAFKA_TOPIC_PREFIX", help="Prefix of all Kafka topic names."),
]
Devices = Annotated[
    int | None,
    typer.Option(
        min=0,
        envvar="SLUICEMQ_DEVICES",
        help="How many devices to size for (docs/sizing.md).",
        show_default="about 100000",
    ),
]
ClientPartitions = Annotated[
    int | None,
    typer.Option(
        min=1,
        help="Partitions of a new cluster's session topics and tbmq.msg.persisted; about 4 for each coordinator.",
        show_default="4",
    ),
]
Retention = Annotated[
    str | None,
    typer.Option(
        envvar=RETENTION_VARIABLE,
        metavar="DURATION",
        help="How long Kafka keeps messages, such as 12h or 30d. Queues of APPLICATIONs and integrations, and replays,"
        " reach back no further (docs/topics.md).",
        show_default="7d",
    ),
]
TopicConfig = Annotated[
    list[str] | None,
    typer.Option(
        "--topic-config",
        metavar="RULE",
        help="Override a topic setting with `NAME=VALUE` or `TOPIC:NAME=VALUE`; `NAME=` leaves it out. Repeatable.",
        show_default=f"${OVERRIDES_VARIABLE}",
    ),
]


def load_connection(servers: str | None, config: Path | None) -> KafkaConnection:
    """The connection that `--kafka` and `--kafka-config` describe; Kafka is not contacted.

    Raises:
        UsageError: No servers are given, or the file cannot be used.
    """
    with admin_errors():
        try:
            return KafkaConnection.load(servers, config or configured_text(CONFIG_VARIABLE))
        except NoServersError as error:
            raise UsageError(f"{error} {kafka_hint()}".rstrip()) from None


def checked_connection(
    servers: str | None, config: Path | None, *, read: Sequence[str] = (), write: Sequence[str] = ()
) -> KafkaConnection:
    """Load the connection, and verify its credentials and its access to these topics if Kafka is reachable.

    Raises:
        UsageError: No servers are given, or the file cannot be used.
        AdminError: Kafka denies access.
    """
    connection = load_connection(servers, config)
    with admin_errors():
        check_access(connection, read=read, write=write)
    return connection


def cluster_connection(
    servers: str | None,
    config: Path | None,
    topics: KafkaTopics,
    *,
    read: Sequence[str] = (),
    write: Sequence[str] = (),
) -> KafkaConnection:
    """As `checked_connection`, for a command that reads or writes a cluster's records: it also compares the version."""
    connection = load_connection(servers, config)
    with admin_errors():
        check_cluster(connection, topics, read=read, write=write)
    return connection


def existing_cluster(servers: str | None, config: Path | None) -> KafkaConnection | None:
    """The cluster for `up` and `demo`; None for an embedded broker. Shared settings alone never select a cluster."""
    if servers is not None or config is not None:
        return checked_connection(servers, config)
    if file_table().keys() & {"kafka", "kafka_config"}:
        notify(
            "Using an embedded Kafka broker, not the cluster in the configuration file: pass --kafka to use that."
        )
    return None


def topic_names(prefix: str) -> KafkaTopics:
    """The topics under `--topic-prefix`; raises UsageError if it is invalid."""
    with reported_as(UsageError, ContractError):
        return KafkaTopics(prefix)


def topic_overrides(rules: Sequence[str] | None, retention: str | None = None) -> TopicOverrides:
    """The environment's overrides, followed by those of `--topic-config`; raises UsageError if one is invalid."""
    with reported_as(UsageError, ContractError):
        given = TopicOverrides.parse(";".join(rules or ()))
    with admin_errors():
        return configured_overrides(retention) + given
