"""Writes a backup's entries as new Kafka records. The session sink then fills the store from them.

A repeated attempt replaces what the earlier one wrote: keys are compacted, queues are cleared first, and the topics
that have neither are truncated.
"""

from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from pathlib import Path

from msgspec import structs

from admin.backup import folder
from admin.backup.entries import Entry, Group, Headers, Message, Queued, Row, Session, SharedTopic
from admin.backup.folder import Manifest, Notify, Reader
from admin.backup.target import Target
from admin.clients.outcomes import recorded
from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from admin.kafka_topics import TopicAdministration, topic_administration
from admin.upgrade.saved_identity import Rows, current_rows
from sluicemq.contracts import (
    application_shares,
    persisted_record,
    retained_record,
    session_record,
    subscription_record,
)
from sluicemq.contracts.application_progress import Progress, ranges_of
from sluicemq.contracts.hooked_record import TRANSFORMATIONS_TOPIC
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics, subscription_partition
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.session_record import OFFLINE, SessionPart, SessionRecord, StoredWill
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.shared_record import RESTORED, encode_state_key, is_group
from sluicemq.contracts.will_record import Will
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.topics import parse_share
from sluicemq.identity.changes import record_change
from sluicemq.identity.database import Database
from sluicemq.identity.dump import is_loaded, is_unused, load_rows
from sluicemq.kafka_io import Kafka, KafkaConnection, KafkaError
from sluicemq.kafka_io import Message as Record
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.clock_watch import ClockWatch
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.producing import flush, produce_blocking
from sluicemq.kafka_io.topics import delete_records
from sluicemq.kafka_io.transformations import create_hooked_topic
from sluicemq.stores.port import Store

_NODE = "restored"
"""The last node of every session. It has no topics, so nothing is routed to it, and each client counts as moved."""
_SECONDS = 120.0  # for which Kafka may accept nothing
_PLACEHOLDER = Queued("-", "-", b"", [])
"""Gives an offset to a QoS 2 message of which only PUBREL remains to be sent."""


def restore(
    path: Path,
    kafka: KafkaConnection,
    topics: KafkaTopics,
    store: Store | None,
    database: Database | None,
    partitions: int | None,
    replication: int,
    notify: Notify,
    client_partitions: int | None = None,
) -> Manifest:
    """Fill an empty cluster from a backup, or complete an interrupted restore of it.

    After a complete restore, it still fills an unused identity database. The manifest that it returns has only the
    parts that were restored.

    Args:
        path: The backup's folder.
        kafka: The cluster.
        topics: Its topics. Those that exist keep their partitions and settings.
        store: Its session store, which is only checked to be empty.
        database: Its identity database; None leaves that out.
        partitions: Of `tbmq.msg.all`; None for the default, or what it has.
        replication: As for `TopicAdministration.create`.
        notify: Receives progress and warnings.
        client_partitions: Of the session topics and `tbmq.msg.persisted`, if they do not exist.

    Raises:
        AdminError: It was rejected, or failed and can be repeated.
    """
    backup = Reader(path, notify)
    if folder.IDENTITY not in backup.manifest.files:
        database = None
    parts = [part for part in backup.manifest.files if database is not None or part != folder.IDENTITY]
    with admin_errors(), topic_administration(kafka) as administration:
        target = Target(administration, topics, backup.manifest)
        if database is not None and target.is_restored and is_unused(database):
            notify("The cluster already has this backup, so only the identity database is restored.")
            return restore_database(backup, database)
        if database is not None and target.is_repeated and _is_restored(backup, database):
            database = None
        target.check(partitions, store, database)
        with recorded(f"Restored the backup in {path.absolute()}", backup=backup.manifest.id), admin_errors():
            rules = target.begin(partitions, client_partitions, replication, notify)
            ClockWatch(kafka, topics).check()  # Kafka's retention counts from the records' timestamps
            if database is not None:
                restore_database(backup, database)
            logs = _Logs(administration, target.is_repeated)
            partitioner = TopicPartitioner(rules, logs.partitions(topics.publishes))
            _restore_messages(backup, logs, kafka, topics, partitioner)
            queues = _Queues(logs, topics, partitioner)
            queues.restore(backup.entries(folder.GROUPS))
            queues.restore(backup.entries(folder.SESSIONS))
            logs.finish()
            target.finish()
    return _only(backup.manifest, parts)


def restore_database(backup: Reader, database: Database) -> Manifest:
    """Fill only the identity database, and return that part of the manifest; raises `InvalidError` if it is in use."""
    with _identity_rows(backup) as rows:
        load_rows(database, rows())
    record_change("Restored the identity database from a backup", backup=backup.manifest.id)
    return _only(backup.manifest, [folder.IDENTITY])


def _only(manifest: Manifest, parts: Iterable[str]) -> Manifest:
    return structs.replace(manifest, files={part: manifest.files[part] for part in parts})


def _is_restored(backup: Reader, database: Database) -> bool:
    with _identity_rows(backup) as rows:
        return is_loaded(database, rows())


def _identity_rows(backup: Reader) -> AbstractContextManager[Rows]:
    return current_rows(
        lambda: ((row.table, row.values) for row in backup.entries(folder.IDENTITY) if isinstance(row, Row)),
        backup.manifest.identity_revision,
    )


class _Logs:
    """Appends records, and knows each one's offset at once, because nothing else writes."""

    def __init__(self, administration: TopicAdministration, is_repeated: bool) -> None:
        self._administration = administration
        self._kafka = administration.admin.connection
        self.is_repeated = is_repeated
        self._offsets = Offsets(self._kafka, committed=False)
        self._ends: dict[str, dict[int, int]] = {}
        self._failure: str | None = None
        settings = {
            "linger.ms": 20,
            "message.max.bytes": LARGEST_RECORD_BYTES,
            "delivery.report.only.error": True,
        }
        self._producer = new_producer(self._kafka, settings)

    def ends(self, topic: str) -> dict[int, int]:
        if topic not in self._ends:
            self._ends[topic] = self._offsets.ends(topic)
        return self._ends[topic]

    def partitions(self, topic: str) -> int:
        return len(self.ends(topic))

    def create(self, topic: KafkaTopic) -> None:
        self._administration.create([topic])

    def discard_earlier(self, topic: str) -> None:
        if self.is_repeated:
            delete_records(self._kafka, topic, self.ends(topic))

    def append(
        self,
        topic: str,
        key: bytes | None,
        value: bytes | None,
        headers: Headers,
        partition: int | None = None,
    ) -> int:
        ends = self.ends(topic)
        if partition is None:
            partition = partition_of(key or b"", len(ends))
        produce_blocking(
            self._producer,
            topic,
            value,
            key,
            headers=headers,
            partition=partition,
            on_delivery=self._failed,
            timeout=_SECONDS,
        )
        ends[partition] += 1
        return ends[partition] - 1

    def finish(self) -> None:
        flush(self._producer, _SECONDS)
        for topic, ends in self._ends.items():
            if self._failure is None and self._offsets.ends(topic) != ends:
                self._failure = f"something else has written to {topic}"
        if self._failure is not None:
            raise AdminError(
                f"The restore is incomplete: {self._failure}. Remove the cause, and run it again."
            )

    def _failed(self, error: KafkaError | None, record: Record) -> None:
        if error is not None:
            self._failure = f"Kafka rejected a record for {record.topic()} ({error.str()})"


def _restore_messages(
    backup: Reader, logs: _Logs, kafka: Kafka, topics: KafkaTopics, partitioner: TopicPartitioner
) -> None:
    def messages(part: str) -> Iterator[Message]:
        return (entry for entry in backup.entries(part) if isinstance(entry, Message))

    # Retained messages are given the offset 0 of their partition, so that any new publish replaces them.
    for partition in range(partitioner.partitions):
        logs.append(topics.publishes, PROBE_KEY.encode(), b"", [], partition)
    for message in messages(folder.RETAINED):
        if message.key == TRANSFORMATIONS_TOPIC.encode():
            create_hooked_topic(
                kafka, topics
            )  # by which a router without hooks knows to end the announcement
        is_dated = any(name == retained_record.ACCEPTED_AT for name, _ in message.headers)
        position = retained_record.id_header(partitioner.partition(message.key or b""), 0)
        logs.append(
            topics.retained,
            message.key,
            message.payload,
            [*message.headers, *([] if is_dated else [retained_record.UNDATED.header]), position],
        )
    for message in messages(folder.DELAYED):
        topic = (message.key or b"").partition(b"\0")[0]
        logs.append(
            topics.delayed, message.key, message.payload, message.headers, partitioner.partition(topic)
        )
    logs.discard_earlier(topics.inbox)
    for message in messages(folder.INBOX):
        logs.append(topics.inbox, message.key, message.payload, message.headers)


@dataclass
class _Queue:
    """Where one session's or group's messages go."""

    topic: str
    key: bytes
    partition: int
    source: int = RESTORED
    filter: str | None = None
    """Replaces the messages' own."""
    packet_ids: dict[int, int] = field(default_factory=dict)
    """By offset."""


class _Queues:
    """Writes sessions and groups, each after its messages, whose offsets it names."""

    def __init__(self, logs: _Logs, topics: KafkaTopics, partitioner: TopicPartitioner) -> None:
        self._logs = logs
        self._topics = topics
        self._partitioner = partitioner

    def restore(self, entries: Iterable[Entry]) -> None:
        entries = iter(entries)
        owner = next(entries, None)
        while owner is not None:
            following: list[Entry] = []
            messages = _until_next_owner(entries, following)
            if isinstance(owner, Session):
                self._session(owner, messages)
            elif isinstance(owner, Group):
                self._group(owner, messages)
            elif isinstance(owner, SharedTopic):
                name = self._topics.application_share_prefix + owner.target
                self._logs.create(
                    replace(
                        self._topics.of_application_share("-", owner.partitions, owner.retention), name=name
                    )
                )
                self._logs.discard_earlier(name)
                next(messages, None)
            owner = following[0] if following else None

    def _group(self, group: Group, messages: Iterable[Queued]) -> None:
        key = group.filter.encode()
        share = parse_share(group.filter)
        if group.is_of_applications and share is not None:
            # As messages that a member has returned, which the topic's other groups skip.
            topic = self._topics.application_share(share.filter)
            partition = partition_of(key, self._logs.partitions(topic))
            queue = _Queue(topic, key, partition, application_shares.SOURCES, group.filter)
        else:
            queue = self._persisted(key)
            partition = partition_of(key, self._logs.partitions(self._topics.shares))
            self._logs.append(
                self._topics.share_states, encode_state_key(partition, group.filter), b"{}", [], partition
            )
        for message in messages:
            self._enqueue(queue, message)

    def _session(self, session: Session, messages: Iterable[Queued]) -> None:
        client_id = session.client_id
        is_application = session.client_type == APPLICATION
        if is_application:
            topic = self._topics.of_application(client_id, session.retention)
            self._logs.create(topic)
            queue = _Queue(topic.name, str(RESTORED).encode(), 0)
        else:
            queue = self._persisted(persisted_record.encode_key(client_id))
        floor = self._logs.ends(queue.topic)[queue.partition]
        for number in session.received:
            self._enqueue(queue, _PLACEHOLDER, number)
        received = tuple(queue.packet_ids)
        if received and not is_application:
            self._event(queue, EventKind.RECEIVED, received)
        filters = {subscription.filter for subscription in session.subscriptions}
        below_qos_2 = {subscription.filter for subscription in session.subscriptions if subscription.qos < 2}
        has_left_group = False
        announced = []
        for message in messages:
            offset = self._enqueue(queue, message, message.packet_id)
            has_left_group |= is_group(message.filter) and message.filter not in filters
            had_qos_2 = session.has_lowered_qos or (
                message.filter in filters and message.filter not in below_qos_2
            )
            if message.packet_id is not None and is_group(message.filter) and had_qos_2:
                announced.append(offset)
        record = _session_record(session, queue.packet_ids, received, has_left_group, announced)
        parts: dict[bytes, SessionRecord | SessionPart] = {
            session_record.session_key(client_id): record,
            **{
                session_record.subscription_key(client_id, subscription.filter): subscription
                for subscription in session.subscriptions
            },
            **{
                session_record.exchange_key(client_id, exchange): session_record.InboundExchange(exchange)
                for exchange in session.inbound
            },
        }
        if is_application:
            parts[session_record.progress_key(client_id)] = Progress(floor, received=received)
        if (will := session.will) is not None:
            kept = StoredWill(
                _NODE, Will(will.topic, will.payload, tuple(will.headers), will.delay), will.due_at_ms
            )
            parts[session_record.will_key(client_id, _NODE)] = kept
        partition = partition_of(client_id.encode(), self._logs.partitions(self._topics.sessions))
        for key, part in parts.items():
            headers: Headers = list(session_record.headers_of(part))
            self._logs.append(self._topics.sessions, key, session_record.encode(part), headers, partition)
        self._subscribe(session, is_application)

    def _subscribe(self, session: Session, is_application: bool) -> None:
        topic = self._topics.subscriptions
        kind = subscription_record.APPLICATION_KIND if is_application else subscription_record.DEVICE_KIND
        for subscription in session.subscriptions:
            record = record_of(
                session.client_id, _NODE, subscription, kind, online=not is_group(subscription.filter)
            )
            key = subscription_record.encode_key(session.client_id, subscription.filter)
            partition = subscription_partition(subscription.filter, self._logs.partitions(topic))
            self._logs.append(topic, key, subscription_record.encode_value(record), [], partition)

    def _persisted(self, key: bytes) -> _Queue:
        topic = self._topics.persisted
        queue = _Queue(topic, key, partition_of(key, self._logs.partitions(topic)))
        if self._logs.is_repeated:
            self._event(queue, EventKind.CLEARED, ())
        return queue

    def _event(self, queue: _Queue, kind: EventKind, offsets: Iterable[int]) -> None:
        value, headers = persisted_record.encode_event(kind, offsets, is_counted=False)
        self._logs.append(queue.topic, queue.key, value, list(headers), queue.partition)

    def _enqueue(self, queue: _Queue, message: Queued, packet_id: int | None = None) -> int:
        """Returns its offset."""
        topic = message.topic.encode()
        offset = self._logs.ends(queue.topic)[queue.partition]
        if message.is_retained_copy:
            source = encode_id(retained_record.COPIES + self._partitioner.partition(topic), 0)
        else:  # its own offset, because deduplication needs ids that ascend
            source = encode_id(queue.source, offset)
        route = zip(ROUTED_HEADERS, (topic, source, (queue.filter or message.filter).encode()), strict=True)
        self._logs.append(
            queue.topic, queue.key, message.payload, [*message.headers, *route], queue.partition
        )
        if packet_id is not None:
            queue.packet_ids[offset] = packet_id
        return offset


def _until_next_owner(entries: Iterator[Entry], following: list[Entry]) -> Iterator[Queued]:
    """The messages of one queue. The entry after them is put into `following`."""
    for entry in entries:
        if not isinstance(entry, Queued):
            following.append(entry)
            return
        yield entry


def _session_record(
    session: Session,
    packet_ids: dict[int, int],
    received: tuple[int, ...],
    has_left_group: bool,
    announced: list[int],
) -> SessionRecord:
    return SessionRecord(
        OFFLINE,
        _NODE,
        _NODE,
        _NODE,
        session.expiry,
        session.protocol,
        session.client_type,
        session.connected_at_ms,
        session.ended_at_ms,
        is_persistent=True,
        sent=() if session.is_sent_unknown else tuple(packet_ids)[len(received) :],
        is_sent_unknown=session.is_sent_unknown,
        user_name=session.user_name,
        address=session.address,
        keep_alive=session.keep_alive,
        credentials=session.credentials,
        subject=session.subject,
        successor=session.successor,
        packet_ids=tuple(number for pair in packet_ids.items() for number in pair),
        has_left_group=has_left_group,
        announced=ranges_of(announced),
        history=session.history,
    )
