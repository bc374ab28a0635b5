"""Reads the queues of DEVICEs, APPLICATIONs and share groups, without duplicates and finished messages."""

from __future__ import annotations

import itertools
import sqlite3
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress

import msgspec

from admin.backup.entries import Entry, Group, Headers, Queued, SharedTopic
from admin.backup.logs import Logs
from admin.backup.sessions import StoredSession
from contracts import persisted_record, probe_record, shared_record, subscription_record
from contracts.application_progress import offsets_of
from contracts.application_shares import GroupDeduplication, consumer_group, is_of_application_share
from contracts.partitioner import partition_of
from contracts.persisted_log import PartitionFold, Position, Repeats
from contracts.persisted_record import Event, Message
from contracts.retained_record import is_copy
from contracts.routed_record import is_of_rule, partition_at_source
from contracts.session_event import APPLICATION, Subscription
from contracts.shared_record import DispatchState, is_group, is_of_dispatcher
from kafkaio import Message as Record
from kafkaio.batches import offset_of
from kafkaio.records import record_headers
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import matches
from stores.port import Store

_FOLDED_RECORDS, _FOLDED_BYTES = 20_000, 32 << 20
_UNDISPATCHED = 1 << 62
"""Added to the offsets of `tbmq.msg.shared`, so that its messages follow a group's parked ones."""
_WINDOW = 1_000
"""The default of `MQTT_MAX_IN_FLIGHT_MSGS`: how many messages a lost connection may have sent."""


class Queues:
    """The queues as of its construction. What the store does not have yet waits in a scratch database."""

    def __init__(self, logs: Logs, store: Store | None, scratch: sqlite3.Connection) -> None:
        self._logs, self._store, self._scratch = logs, store, scratch
        scratch.execute("CREATE TABLE tail (key TEXT, at INTEGER, record BLOB, PRIMARY KEY (key, at))")
        self._groups: set[str] = set()
        self._finished: dict[str, set[int]] = defaultdict(set)
        self._received: dict[str, set[int]] = defaultdict(set)
        self._cleared: dict[str, int] = {}
        self._stored_to: dict[int, int] = {}
        self._read_shares()  # first, so that a message which is dispatched meanwhile is saved twice and not never
        starts = {
            partition: store.partition_position(partition) if store else None
            for partition in logs.ends(logs.topics.persisted)
        }
        for partition, end in logs.ends(logs.topics.persisted).items():
            self._read_tail(partition, starts[partition], end)

    def of_groups(self) -> Iterator[Entry]:
        """The shared-subscription topics, and each group that has messages."""
        for group in sorted(self._groups):
            yield Group(group)
            yield from map(_queued, self._of_key(group)[0])
        logs, groups = self._logs, self._application_groups()
        prefix = logs.topics.application_share_prefix
        for topic in sorted(name for name in logs.existing if name.startswith(prefix)):
            target, ends = topic.removeprefix(prefix), logs.ends(topic)
            yield SharedTopic(target, len(ends), logs.retention(topic))
            for name, group in sorted(groups[target]):
                yield Group(group, is_of_applications=True)
                done = logs.committed(consumer_group(logs.topics.prefix, name, target), topic)
                for partition, end in ends.items():
                    start, deduplication = done.get(partition, (0, ""))
                    messages = self._messages(topic, partition, start, end, group)
                    yield from map(
                        _queued, _for_group(messages, group, GroupDeduplication.from_text(deduplication))
                    )

    def of_session(self, session: StoredSession, now_ms: int) -> Iterator[Entry]:
        """A session and its messages."""
        retention = {}
        if session.record.client_type == APPLICATION:
            messages, received = self._of_application(session)
            retention = self._logs.retention(self._logs.topics.application(session.client_id))
        else:
            messages, received = self._of_key(session.client_id)
        sent = set(session.record.sent)
        last_sent_as = {session.packet_id(offset): offset for offset in sorted(sent)}
        # A PUBREC whose packet id was used again is complete.
        open_ids = [
            session.packet_id(at)
            for at in sorted(received)
            if last_sent_as.get(session.packet_id(at), -1) <= at
        ]
        yield session.entry(open_ids, retention, now_ms)
        uncertain = _WINDOW if session.is_sent_unknown else 0
        for message in messages:
            queued = _queued(message)
            if uncertain and h.first(message.headers, h.QOS) == b"2":
                uncertain -= 1
                queued.packet_id = session.packet_id(message.offset)
            elif message.offset in sent:
                queued.packet_id = session.packet_id(message.offset)
            elif _predates(message, session.subscriptions):
                continue
            yield queued

    def _of_key(self, key: str) -> tuple[Iterator[Message], set[int]]:
        """The messages under a key of the persisted log, and the offsets that await PUBCOMP."""
        encoded, cleared = persisted_record.encode_key(key), self._cleared.get(key, 0)
        partition = partition_of(encoded, len(self._stored_to))
        stored = self._store.backlog(partition, key) if self._store else None
        finished = self._finished.get(key, set())
        received = {at for at in (stored.received if stored else ()) if at >= cleared} - finished
        received |= self._received.get(key, set())
        # The sink may have stored more since; the scratch database has that too.
        wanted = range(cleared, self._stored_to[partition])
        older = (
            (one.offset, one.value, one.headers)
            for one in (stored.messages if stored else ())
            if one.offset in wanted and one.offset not in finished
        )
        rows = self._scratch.execute("SELECT at, record FROM tail WHERE key = ? ORDER BY at", (key,))
        newer = ((at, *msgspec.msgpack.decode(record, type=tuple[bytes, Headers])) for at, record in rows)
        found = (
            persisted_record.decode(at, encoded, value, headers)
            for at, value, headers in itertools.chain(older, newer)
            if at not in received
        )
        return (one for one in found if isinstance(one, Message)), received

    def _of_application(self, session: StoredSession) -> tuple[Iterator[Message], set[int]]:
        topic, progress = self._logs.topics.application(session.client_id), session.progress
        if progress is None or topic not in self._logs.existing:
            return iter(()), set()
        repeats, skipped = (
            Repeats.from_json(progress.marks),
            {*offsets_of(progress.acked), *progress.received},
        )
        messages = self._messages(topic, 0, progress.floor, self._logs.offsets.end(topic), session.client_id)
        return (one for one in messages if not _is_repeat(repeats, one) and one.offset not in skipped), set(
            progress.received
        )

    def _read_tail(self, partition: int, start: Position | None, end: int) -> None:
        """Fold the persisted log from the store's position on."""
        fold, size = PartitionFold(start), 0
        self._stored_to[partition] = fold.next_offset
        records = self._logs.ranges.records(self._logs.topics.persisted, partition, fold.next_offset, end)
        for count, record in enumerate(records, 1):
            if (found := _decode(record, record.key())) is not None:
                fold.take(found)
            size += len(record.value() or b"")
            if count % _FOLDED_RECORDS == 0 or size > _FOLDED_BYTES:
                fold, size = PartitionFold(self._apply(fold, self._stored_to[partition])), 0
        self._apply(fold, self._stored_to[partition])

    def _apply(self, fold: PartitionFold, stored_to: int) -> Position:
        batch = fold.batch()
        for key, changes in batch.clients.items():
            if changes.cleared is not None:
                self._cleared[key] = changes.cleared
                self._received.pop(key, None)
                self._scratch.execute("DELETE FROM tail WHERE key = ? AND at < ?", (key, changes.cleared))
            if changes.deleted:
                self._finished[key].update(at for at in changes.deleted if at < stored_to)
                self._received[key] -= changes.deleted
            if changes.received:
                self._received[key] |= changes.received
            self._scratch.executemany(
                "DELETE FROM tail WHERE key = ? AND at = ?", ((key, at) for at in changes.deleted)
            )
            self._keep(key, changes.added.items())
        return batch.position

    def _keep(self, key: str, messages: Iterable[tuple[int, Message]]) -> None:
        rows = ((key, at, msgspec.msgpack.encode((one.value, one.headers))) for at, one in messages)
        self._scratch.executemany("INSERT INTO tail VALUES (?, ?, ?)", rows)

    def _read_shares(self) -> None:
        """Find the groups with parked messages, and add the messages that no dispatcher has taken."""
        logs, topics = self._logs, self._logs.topics
        for partition, end in logs.ends(topics.share_states).items():
            state = DispatchState()
            for record in logs.ranges.latest(topics.share_states, partition, 0, end):
                with suppress(RecordError):
                    if (value := record.value()) is None:
                        continue
                    if (group := shared_record.decode_state_key(record.key())) is None:
                        state = shared_record.decode_state(value)
                    else:
                        self._groups.add(group)
            end = logs.offsets.end(topics.shares, partition)
            for one in self._messages(topics.shares, partition, state.next_offset, end, "group"):
                is_new = is_of_dispatcher(one.source_partition) or not _is_repeat(state.repeats, one)
                if is_new and is_group(one.filter) and h.first(one.headers, h.QOS) in (b"1", b"2"):
                    self._groups.add(one.filter)
                    self._keep(one.filter, [(_UNDISPATCHED + one.offset, one)])

    def _application_groups(self) -> dict[str, set[tuple[str, str]]]:
        """By target, the names and the whole filters of the groups that have members."""
        logs, groups = self._logs, defaultdict[str, set[tuple[str, str]]](set)
        if any(name.startswith(logs.topics.application_share_prefix) for name in logs.existing):
            for partition, end in logs.ends(logs.topics.subscriptions).items():
                members: dict[bytes | None, subscription_record.SubscriptionRecord] = {}
                for record in logs.ranges.records(logs.topics.subscriptions, partition, 0, end):
                    members.pop(record.key(), None)
                    with suppress(RecordError):
                        one = subscription_record.decode(record.key(), record.value() or b"")
                        if one.share_group and one.kind == subscription_record.APPLICATION_KIND:
                            members[record.key()] = one
                for one in members.values():
                    groups[str(one.target)].add((str(one.share_group), one.subscribed_filter))
        return groups

    def _messages(self, topic: str, partition: int, start: int, end: int, owner: str) -> Iterator[Message]:
        key = persisted_record.encode_key(owner)
        found = (_decode(record, key) for record in self._logs.ranges.records(topic, partition, start, end))
        return (one for one in found if isinstance(one, Message))


def _decode(record: Record, key: bytes | None) -> Message | Event | None:
    """None for one of the router's markers, and for an invalid record, which gateways skip too."""
    headers = record_headers(record)
    with suppress(RecordError):
        if not probe_record.is_answer(headers):
            return persisted_record.decode(offset_of(record), key, record.value(), headers)
    return None


def _is_repeat(repeats: Repeats, message: Message) -> bool:
    return repeats.is_repeat(message.source_partition, message.source_offset, "", message.filter)


def _for_group(
    messages: Iterable[Message], group: str, deduplication: GroupDeduplication
) -> Iterator[Message]:
    for one in messages:
        if is_of_application_share(one.source_partition):  # a member has returned it
            if one.filter == group:
                yield one
        elif not deduplication.is_repeat(one.source_partition, one.source_offset):
            yield one


def _predates(message: Message, subscriptions: dict[str, Subscription]) -> bool:
    """Whether each matching subscription is newer than the message. A restored one could no longer tell."""
    partition = message.source_partition
    if is_of_rule(partition):
        partition = partition_at_source(partition)

    def is_newer(one: Subscription) -> bool:
        return partition < len(one.floors) and message.source_offset <= one.floors[partition]

    own = subscriptions.get(message.filter)
    if own is not None and not is_newer(own):
        return False
    matching = [
        one for name, one in subscriptions.items() if not is_group(name) and matches(name, message.topic)
    ]
    return bool(matching) and not is_group(message.filter) and all(map(is_newer, matching))


def _queued(message: Message) -> Queued:
    headers = shared_record.without_member(message.headers)[:-3]
    return Queued(message.topic, message.filter, message.value, headers, is_copy(message.source_partition))
