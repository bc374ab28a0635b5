"""`sluicemq backup` and `sluicemq restore`."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer
lazy from sqlalchemy.exc import SQLAlchemyError

from admin.cli.console import notify, out
from admin.cli.identity_database import OptionalDatabaseUrl, open_or_create, plain_errors
from admin.cli.kafka_options import (
    ClientPartitions,
    Devices,
    KafkaConfig,
    KafkaServers,
    TopicPrefix,
    cluster_connection,
    topic_names,
)
from admin.errors import AdminError, UsageError
from admin.topic_audit import DEFAULT_PARTITIONS
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.backup import folder, restoring, saving
lazy from admin.backup.folder import Manifest
lazy from admin.formatting import counted
lazy from admin.kafka_topics import AUTOMATIC
lazy from sluicemq.contracts import sizing
lazy from sluicemq.identity.database import Database
lazy from sluicemq.identity.engine import is_new, location
lazy from sluicemq.identity.models import CredentialsRow, UserRow
lazy from sluicemq.stores import StoreError, StoreUrlError, open_store
lazy from sluicemq.stores.open import SQL_SCHEMES
lazy from sluicemq.stores.port import Store
lazy from sluicemq.stores.sql_engine import lacks_table

Folder = Annotated[Path, typer.Argument(metavar="DIR", help="The backup's folder.", show_default=False)]
StoreUrl = Annotated[
    str | None,
    typer.Option(
        "--store",
        envvar="SLUICEMQ_STORE",
        callback=store_url,
        help="URL of the session store.",
        show_default=False,
    ),
]


def backup(
    directory: Folder,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    store: StoreUrl = None,
    database: OptionalDatabaseUrl = None,
    router_timeout: Annotated[
        float, typer.Option(min=0, help="Seconds to wait until the router has caught up; 0 does not wait.")
    ] = 120.0,
) -> None:
    """Save the sessions with their queues, the retained and delayed messages, and the identity database.

    It runs beside traffic. With all gateways and coordinators stopped and the router running, the copy is exact.
    """
    _require_existing(store, database)
    topics = topic_names(topic_prefix)
    connection = cluster_connection(kafka, kafka_config, topics)
    with _opened(store, topics.prefix, database) as (sessions, identity):
        manifest = saving.save(directory, connection, topics, sessions, identity, router_timeout, notify)
    exactness = "exact" if manifest.is_exact else "not exact: see docs/backup.md"
    out.print(f"Saved {_summary(manifest)}. The copy is {exactness}.")
    if not database:
        notify("Warning: credentials and users are not saved, because no --database was given.")


def restore(
    directory: Folder,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    store: StoreUrl = None,
    database: OptionalDatabaseUrl = None,
    partitions: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Partitions of tbmq.msg.all. For other counts, run `sluicemq topics create` first.",
            show_default=f"the current count; {DEFAULT_PARTITIONS} for a new cluster",
        ),
    ] = None,
    replication_factor: Annotated[
        int | None,
        typer.Option(min=1, help="Replicas of each partition.", show_default="as for `topics create`"),
    ] = None,
    database_only: Annotated[
        bool, typer.Option("--database-only", help="Restore only the identity database, without Kafka.")
    ] = False,
    devices: Devices = None,
    client_partitions: ClientPartitions = None,
) -> None:
    """Fill an empty cluster from a backup. After an interruption, run it again; until then, no node starts."""
    if database_only:
        out.print(f"Restored {_summary(_restore_database(directory, database))}.")
        return
    topics = topic_names(topic_prefix)
    connection = cluster_connection(kafka, kafka_config, topics)
    with _opened(store, topics.prefix, database) as (sessions, identity):
        replication = replication_factor or AUTOMATIC
        manifest = restoring.restore(
            directory,
            connection,
            topics,
            sessions,
            identity,
            partitions,
            replication,
            notify,
            client_partitions or sizing.client_partitions(devices),
        )
    out.print(f"Restored {_summary(manifest)}.")
    if folder.IDENTITY not in manifest.files:
        why = (
            "the backup has none"
            if database
            else "no --database was given: to add them, run it again with one"
        )
        notify(f"Warning: credentials and users are not restored, because {why}.")


def _restore_database(directory: Path, database: str | None) -> Manifest:
    if not database:
        raise UsageError("There is no database to restore to: give --database.")
    saved = folder.Reader(directory, notify)
    if folder.IDENTITY not in saved.manifest.files:
        raise AdminError(f"{directory} was saved without an identity database: use another backup.")
    with plain_errors(), closing(open_or_create(database)) as identity:
        return restoring.restore_database(saved, identity)


def _require_existing(store: str | None, database: str | None) -> None:
    """Opening a mistyped or unrelated database would create tables in it, and give a backup without its data."""
    with plain_errors():
        if database and is_new(database):
            raise UsageError(
                f"An identity database does not exist at {location(database)}: correct --database."
            )
    if store and store.partition("://")[0].lower() in SQL_SCHEMES:
        with suppress(SQLAlchemyError):  # opening the store reports it
            if lacks_table(store, "persisted_position"):
                raise UsageError(f"A session store does not exist at {location(store)}: correct --store.")


@contextmanager
def _opened(
    store: str | None, prefix: str, database: str | None
) -> Iterator[tuple[Store | None, Database | None]]:
    try:
        with plain_errors(), ExitStack() as stack:
            yield (
                stack.enter_context(closing(open_store(store, prefix=prefix))) if store else None,
                stack.enter_context(closing(open_or_create(database))) if database else None,
            )
    except StoreUrlError as error:
        raise UsageError(f"{error}.") from error
    except StoreError as error:
        raise AdminError(f"{error}.") from error


def _summary(manifest: Manifest) -> str:
    counts = defaultdict(Counter[str], {part: Counter(file.counts) for part, file in manifest.files.items()})
    numbers = {
        "session": counts[folder.SESSIONS]["session"],
        "queued message": counts[folder.SESSIONS]["queued"] + counts[folder.INBOX]["message"],
        "parked message": counts[folder.GROUPS]["queued"],
        "retained message": counts[folder.RETAINED]["message"],
        "delayed message": counts[folder.DELAYED]["message"],
    }
    parts = [counted(number, what) for what, number in numbers.items() if folder.SESSIONS in manifest.files]
    if (identity := manifest.files.get(folder.IDENTITY)) and identity.tables is None:
        parts.append("the identity database")
    elif identity:
        rows = Counter(identity.tables)
        parts += [
            counted(rows[CredentialsRow.__tablename__], "credential"),
            counted(rows[UserRow.__tablename__], "user"),
        ]
    return ", ".join(parts)
