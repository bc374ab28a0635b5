"""`sluicemq share`: the Kafka topics behind shared subscriptions of APPLICATIONs.

Each filter needs its topic before clients subscribe. The identity database, if configured, also records the topics.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Column, Table
from rich.text import Text

from admin.cli.cells import plain
from admin.cli.console import notify, out
from admin.cli.identity_database import OptionalDatabaseUrl, identity_database
from admin.cli.kafka_options import (
    KafkaConfig,
    KafkaServers,
    TopicPrefix,
    checked_connection,
    topic_names,
)
from admin.errors import AdminError, UsageError
from admin.share_entities import DEFAULT_PARTITIONS, ShareEntities, entity_topic
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.kafka_topics import AUTOMATIC, topic_administration
lazy from sluicemq.identity.shared_subscriptions import SharedSubscriptions

app = typer.Typer(
    help="Manage the Kafka topics for shared subscriptions of APPLICATIONs ($share/GROUP/FILTER).",
    no_args_is_help=True,
)

Filter = Annotated[str, typer.Argument(help="The topic filter, without $share/GROUP/.")]
ReplicationFactor = Annotated[
    int | None,
    typer.Option(min=1, help="Replicas of each partition.", show_default="that of tbmq.msg.all"),
]
Properties = Annotated[
    str,
    typer.Option(
        envvar="TB_KAFKA_APP_PERSISTED_MSG_TOPIC_PROPERTIES",
        help="Settings of the Kafka topic, name:value;name:value.",
    ),
]


@app.command()
def create(
    filter: Filter,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    partitions: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Partitions, which limit how many coordinators share the work. Must not change later.",
            show_default=f"{DEFAULT_PARTITIONS}, or the count in the database",
        ),
    ] = None,
    replication_factor: ReplicationFactor = None,
    properties: Properties = "",
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    database: OptionalDatabaseUrl = None,
) -> None:
    """Create the Kafka topic for a shared filter. All groups on that filter use it."""
    # Validate before connecting to Kafka.
    entity_topic(topic_names(topic_prefix), filter, properties=properties)
    with _opened(kafka, kafka_config, topic_prefix, database, replication_factor, properties) as entities:
        present = entities.create(filter, partitions)
    if partitions is not None and present.partitions != partitions:
        notify(
            f"The existing topic keeps its {present.partitions} partitions; --partitions {partitions} is ignored."
        )


@app.command("list")
def list_entities(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    database: OptionalDatabaseUrl = None,
) -> None:
    """List the shared-subscription topics. Showing the filter of a hashed topic name needs the database."""
    with _opened(kafka, kafka_config, topic_prefix, database) as entities:
        found = entities.list()
        stored = entities.stored
    columns: list[str | Column] = ["filter", "partitions", Column("Kafka topic", no_wrap=True)]
    table = Table(*columns) if stored is None else Table(*columns, "mismatch")
    for entity in found:
        cells: list[str | Text] = [plain(entity.filter or "?"), str(entity.partitions), entity.topic]
        table.add_row(*cells) if stored is None else table.add_row(*cells, entity.difference)
    out.print(table)
    if stored is not None and any(entity.difference for entity in found):
        notify("Kafka and the database differ: run `sluicemq share reconcile`.")


@app.command()
def reconcile(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    replication_factor: ReplicationFactor = None,
    properties: Properties = "",
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    database: OptionalDatabaseUrl = None,
) -> None:
    """Reconcile Kafka and the identity database without deleting anything.

    Creates missing Kafka topics, and records existing topics and their partition counts in the database.
    Exit status 1 if a topic's filter cannot be determined.
    """
    if database is None:
        raise UsageError("There is no database to reconcile with: set SLUICEMQ_DATABASE, or give --database.")
    with _opened(kafka, kafka_config, topic_prefix, database, replication_factor, properties) as entities:
        result = entities.reconcile()
    if result.unknown:
        raise AdminError(
            f"Cannot derive a filter from the hashed name of {', '.join(result.unknown)}:"
            " record it with `sluicemq share create FILTER`."
        )
    if not result.made and not result.stored:
        notify("Kafka and the database agree.")


@app.command()
def remove(
    filter: Filter,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    database: OptionalDatabaseUrl = None,
) -> None:
    """Delete a filter's topic and its unconsumed messages. Its subscribers stop receiving messages."""
    entity_topic(topic_names(topic_prefix), filter)
    with _opened(kafka, kafka_config, topic_prefix, database) as entities:
        name = entities.remove(filter)
    if name is None:
        raise AdminError(f"No shared-subscription topic exists for {filter}: see `sluicemq share list`.")
    notify(f"Removed {name}")


@contextmanager
def _stored(url: str | None) -> Iterator[SharedSubscriptions | None]:
    """The shared-subscription repository; None without a database."""
    if url is None:
        yield None
        return
    with identity_database(url) as repositories:
        yield repositories.shared


@contextmanager
def _opened(
    kafka: str | None,
    kafka_config: Path | None,
    prefix: str,
    database: str | None,
    replication_factor: int | None = None,
    properties: str = "",
) -> Iterator[ShareEntities]:
    names = topic_names(prefix)
    connection = checked_connection(kafka, kafka_config)
    with _stored(database) as stored, topic_administration(connection) as administration:
        yield ShareEntities(
            administration, names, stored, replication_factor or AUTOMATIC, properties, notify
        )
