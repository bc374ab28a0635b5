"""Writes a backup of a cluster, beside its traffic or with its gateways stopped."""

from __future__ import annotations

import sqlite3
import time
import uuid
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from admin.backup import folder
from admin.backup.entries import Row
from admin.backup.folder import Manifest, Notify, Writer
from admin.backup.logs import Logs
from admin.backup.queues import Queues
from admin.backup.wills import read_wills, with_wills
from admin.clients.writing import Writer as RecordWriter
from admin.cluster.states import ALIVE, StateView
from admin.cluster.uplinks import unforwarded_records
from admin.errors import AdminError, UsageError
from admin.kafka_errors import admin_errors
from admin.kafka_topics import SECONDS_TO_ANSWER
from contracts import probe_record
from contracts.cluster_settings import APPLICATION_CLIENTS, ID_VALIDATION, STORE
from contracts.kafka_topics import KafkaTopics
from contracts.record_sizes import packet_limit
from contracts.wall_clock import epoch_ms
from identity.database import Database
from identity.dump import dump_rows
from kafkaio import KafkaConnection, TopicPartition
from kafkaio.admin.inspection import Inspector
from kafkaio.batches import follow
from kafkaio.edge_records import read_edges
from kafkaio.record_limits import record_limit
from kafkaio.records import record_headers
from kafkaio.settings_log import SettingsLog
from sluicemq.formats.errors import RecordError
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka.timeouts import round_trip
from stores.port import Store
from stores.store_id import IdentifiedStore

_SETTLE_SECONDS = 1.0  # a router's answer can overtake its records for other partitions by a request or two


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
        router_seconds: How long to wait until the router has routed the messages so far; 0 does not wait.
        notify: Receives progress and warnings.

    Raises:
        AdminError: It failed. The folder then has no manifest.
    """
    with admin_errors(), ExitStack() as stack:
        logs = Logs(kafka, topics, stack.enter_context(closing(Inspector(kafka, SECONDS_TO_ANSWER))))
        if topics.publishes not in logs.existing:
            raise UsageError(
                f"Kafka at {kafka} has no topic {topics.publishes}: check --kafka and --topic-prefix."
            )
        settings = SettingsLog(kafka, topics).read()
        _check_store(logs, settings, store)
        writer, was_quiet = Writer(path, notify), _is_quiet(logs, settings, notify)
        if database is not None:
            writer.write(folder.IDENTITY, (Row(*row) for row in dump_rows(database)))
        # In the order in which messages move, so that one which moves meanwhile is saved twice and not never.
        wills = {} if was_quiet else read_wills(logs, epoch_ms())
        writer.write(folder.INBOX, logs.inbox())
        writer.write(folder.DELAYED, logs.delayed())
        if router_seconds:
            _await_router(logs, router_seconds, notify)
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
            was_quiet and bool(router_seconds) and not _running_nodes(settings),
            list(settings.rules.patterns),
            packet_limit(record_limit(kafka, topics.publishes)),
            {one.name: one.value for one in recorded if one is not None},
            writer.files,
        )
        writer.finish(manifest)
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
    return [
        state.node for state, seen in StateView.of(settings.reports()).gateways() if seen.liveness == ALIVE
    ]


def _is_quiet(logs: Logs, settings: SettingsLog, notify: Notify) -> bool:
    """Whether no node runs and no edge holds messages."""
    if _running_nodes(settings):
        return False
    prefix = logs.topics.uplink_prefix
    edges = [name.removeprefix(prefix) for name in logs.existing if name.startswith(prefix)]
    states = read_edges(logs.kafka, logs.topics) if edges else {}
    waiting = {node for node in edges if unforwarded_records(logs.kafka, logs.topics, node, states.get(node))}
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


def _await_router(logs: Logs, seconds: float, notify: Notify) -> None:
    """Send a probe through each partition, in the name of any node, and wait for the answers on its downlink."""
    topics = logs.topics
    downlink = min((name for name in logs.existing if name.startswith(topics.downlink_prefix)), default=None)
    if downlink is None:  # no node has ever run
        return
    start, writer = TopicPartition(downlink, 0, logs.offsets.end(downlink)), RecordWriter(logs.kafka)
    headers = probe_record.encode_headers(downlink.removeprefix(topics.downlink_prefix), 0)
    probes = dict(
        writer.write(topics.publishes, PROBE_KEY.encode(), b"", headers, partition)
        for partition in logs.ends(topics.publishes)
    )
    notify("Waiting for the router")
    deadline = time.monotonic() + seconds
    with closing(follow(logs.kafka, start)) as records:
        while probes:
            if time.monotonic() > deadline:
                raise AdminError(
                    f"The router has not caught up within {seconds:g} s, so queues may lack acknowledged messages:"
                    " start it, raise --router-timeout, or set that to 0 to save them as they are."
                )
            if (record := next(records)) is not None and probe_record.is_answer(record_headers(record)):
                with suppress(RecordError):
                    answer = probe_record.decode_answer(record_headers(record))
                    if answer.source_offset >= probes.get(answer.source_partition, answer.source_offset + 1):
                        del probes[answer.source_partition]
    time.sleep(round_trip(logs.kafka).limit(_SETTLE_SECONDS, 8))
