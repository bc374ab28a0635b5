"""`sluicemq cluster upgrade`."""

from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify, out
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, checked_connection, topic_names
from admin.errors import UsageError
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.upgrade.context import Cluster, Stores
lazy from admin.upgrade.upgrading import upgrade_cluster, upgrade_stores
lazy from sluicemq.contracts.cluster_version import VERSION
lazy from sluicemq.identity.changes import record_change


def upgrade(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STORE", callback=store_url, help="URL of the session store.", show_default=False
        ),
    ] = None,
    database: Annotated[
        str | None,
        typer.Option(envvar="SLUICEMQ_DATABASE", help="URL of the identity database.", show_default=False),
    ] = None,
    message_store: Annotated[
        str | None,
        typer.Option(envvar="SLUICEMQ_MESSAGE_STORE", help="URL of the message store.", show_default=False),
    ] = None,
    statistics_store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STATISTICS_STORE", help="URL of the statistics store.", show_default=False
        ),
    ] = None,
    stores_only: Annotated[
        bool,
        typer.Option("--stores-only", help="Convert only the given stores, such as an edge's own database."),
    ] = False,
    router_checkpoint: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER",
            exists=True,
            file_okay=False,
            help="The --checkpoint folder of a router of the first release.",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Convert what an earlier release has stored in Kafka and in the given stores (docs/upgrading.md).

    First stop everything except the edges with a spool. After an interruption, run it again; until it has ended, no
    component of this release starts. It changes nothing that is current, and cannot be undone.
    """
    topics = topic_names(topic_prefix)
    urls = [url or None for url in (store, database, message_store, statistics_store)]
    stores = Stores(topics.prefix, *urls)
    if stores_only:
        if not any(urls):
            raise UsageError("There is no store to convert: give --database, --store or another store's URL.")
        upgrade_stores(stores, notify)
        out.print("The stores are current.")
        return
    connection = checked_connection(kafka, kafka_config, read=[topics.states], write=[topics.states])
    if upgrade_cluster(Cluster(connection, topics, stores, router_checkpoint), notify):
        record_change(f"Upgraded the cluster to version {VERSION}")
        out.print(f"The cluster now has version {VERSION}. Start this release, and never an earlier one.")
    else:
        out.print(f"The cluster already has version {VERSION}.")
