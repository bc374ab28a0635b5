"""Writes a backup of a cluster, beside its traffic or with its gateways stopped."""

import sqlite3
import uuid
from contextlib import ExitStack, closing
from pathlib import Path

from admin.backup import folder
from admin.backup.barriers import await_hooked, await_router, await_uplinks
from admin.backup.entries import Row
from admin.backup.folder import Manifest, Notify, Writer
from admin.backup.logs import Logs, opened_logs
from admin.backup.queues import Queues
from admin.backup.wills import read_wills, with_wills
from admin.cluster.states import StateView
from admin.errors import AdminError, UsageError
from sluicemq.contracts.cluster_settings import APPLICATION_CLIENTS, ID_VALIDATION, STORE
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_sizes import packet_limit
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.changes import record_change
from sluicemq.identity.database import Database
from sluicemq.identity.dump import dump_rows
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.clock_watch import ClockWatch
from sluicemq.kafka_io.integration_positions import read_positions
from sluicemq.kafka_io.record_limits import record_limit
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores.port import Store
from sluicemq.stores.schemas import IDENTITY
from sluicemq.stores.store_id import IdentifiedStore

UNTAKEN_HOOKED = (
    "Warning: hooks have produced messages or retained values that no coordinator has taken. They are not saved:"
    " run a gateway or coordinator without clients for a moment, and take the backup again."
)


def save(
    path: Path,
    kafka: KafkaConnection,
    topics: KafkaTopics,
    store: Store | None,
    database: Database | None,
    router_seconds: float,
    notify: Notify,
) -> Manifest:
    """Write a backup into a new folder.

    Args:
        path: The folder.
        kafka: The cluster.
        topics: Its topics.
        store: Its session store; without it, queues are read from Kafka alone.
        database: Its identity database; None leaves that out.
        router_seconds: How long to wait for the uplinks, and then for the router; 0 does not wait.
        notify: Receives progress and warnings.

    Raises:
        AdminError: It failed. Its files are then deleted.
    """
    with opened_logs(kafka, topics) as logs, ExitStack() as stack:
        if topics.publishes not in logs.existing:
            raise UsageError(
                f"Kafka at {kafka} has no topic {topics.publishes}: check --kafka and --topic-prefix."
            )
        if topics.clock in logs.existing:
            ClockWatch(kafka, topics).check()  # connected sessions are saved as having ended now
        settings = SettingsLog(kafka, topics).read()
        _check_store(logs, settings, store)
        writer = stack.enter_context(closing(Writer(path, notify)))
        was_quiet = not _running_nodes(settings)
        if database is not None:
            writer.write(folder.IDENTITY, (Row(*row) for row in dump_rows(database)))
        # In the order in which messages move, so that one which moves meanwhile is saved twice and not never.
        positions = read_positions(kafka, topics) if topics.positions in logs.existing else {}
        is_forwarded = _await_edges(logs, settings, 0 if was_quiet else router_seconds, notify)
        wills = {} if was_quiet else read_wills(logs, epoch_ms())
        writer.write(folder.INBOX, logs.inbox())
        writer.write(folder.DELAYED, logs.delayed())
        is_routed = bool(router_seconds) and _await_routing(logs, router_seconds, was_quiet, notify)
        scratch = path / "scratch.db"
        scratch.touch(0o600)
        try:
            with closing(sqlite3.connect(scratch)) as connection:
                connection.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
                queues = Queues(logs, store, connection)
                writer.write(folder.SESSIONS, with_wills(queues.of_sessions(epoch_ms()), wills))
                writer.write(folder.GROUPS, queues.of_groups())
        except sqlite3.Error as error:
            raise AdminError(f"Cannot use {scratch}: {error}.") from error
        finally:
            scratch.unlink()
        writer.write(folder.RETAINED, logs.retained())
        recorded = map(settings.read().settings.get, (APPLICATION_CLIENTS, ID_VALIDATION))
        manifest = Manifest(
            folder.FORMAT,
            uuid.uuid4().hex,
            epoch_ms(),
            was_quiet and is_forwarded and is_routed and not _running_nodes(settings),
            list(settings.rules.patterns),
            packet_limit(record_limit(kafka, topics.publishes)),
            {setting.name: setting.value for setting in recorded if setting is not None},
            writer.files,
            settings.tenants.limits,
            IDENTITY.revision,
            positions,
        )
        writer.finish(manifest)
        record_change(f"Saved a backup in {path.absolute()}", backup=manifest.id, parts=list(manifest.files))
        return manifest


def _check_store(logs: Logs, settings: SettingsLog, store: Store | None) -> None:
    """With another store, or without one after Kafka's retention has begun, queues would silently lack messages."""
    recorded = settings.settings.get(STORE)
    if store is not None and recorded and IdentifiedStore(store, "").read_id() != recorded.value:
        raise UsageError(f"That is not this cluster's session store, which is {recorded}: correct --store.")
    if (
        store is None
        and (recorded is None or recorded.value)
        and any(logs.offsets.starts(logs.topics.persisted).values())
    ):
        raise UsageError("Kafka no longer has all queued messages: give the session store with --store.")


def _running_nodes(settings: SettingsLog) -> list[str]:
    return [state.node for state in StateView.of(settings.reports()).running_nodes()]


def _await_edges(logs: Logs, settings: SettingsLog, seconds: float, notify: Notify) -> bool:
    """Whether the edges' messages so far have reached the cluster."""
    waiting = await_uplinks(logs, seconds)
    waiting |= {
        state.node
        for state, _ in StateView.of(settings.reports()).gateways()
        if state.spool and state.spool.records
    }
    for node in sorted(waiting):
        notify(
            f"Warning: the edge {node} has messages that no coordinator has forwarded. They are not saved."
        )
    return not waiting


def _await_routing(logs: Logs, seconds: float, is_quiet: bool, notify: Notify) -> bool:
    """Whether the messages so far, and what hooks have made of them, are in the queues and among the retained ones."""
    await_router(logs, seconds, notify)
    if logs.topics.hooked not in logs.existing:
        return True
    if not await_hooked(logs, 0 if is_quiet else seconds):
        notify(UNTAKEN_HOOKED)
        return False
    if not is_quiet:
        await_router(logs, seconds, notify)  # for the messages that have got a new topic
    return True
