"""Reads the share groups' messages that no saved session has.

They move in circles, between a group and its members, so no order of reading the places is safe. But a move writes the
new place before it removes the message from the old one, or in the same transaction. So the backup first reads all that
can show a removal, and only then takes the logs' ends, up to which it reads additions alone.
"""

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain

import msgspec

from admin.backup.entries import Entry, Group, Queued, SharedTopic
from admin.backup.logs import Logs
from admin.backup.persisted import PersistedQueues
from admin.backup.sessions import applied_events, queued_late
from sluicemq.contracts import shared_record, subscription_record
from sluicemq.contracts.application_shares import GroupDeduplication, consumer_group, is_of_application_share
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.shared_record import DispatchState, is_group, is_of_dispatcher
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError


class _Groups:
    """Collects messages by group, in a table of the scratch database."""

    def __init__(self, logs: Logs, scratch: sqlite3.Connection) -> None:
        self._logs = logs
        self._scratch = scratch
        self._kind = type(self).__name__
        scratch.execute("CREATE TABLE IF NOT EXISTS shared (kind TEXT, name TEXT, entry BLOB)")
        scratch.execute("CREATE INDEX IF NOT EXISTS names ON shared (kind, name)")

    def add(self, messages: Iterable[Message]) -> None:
        """Queue messages for their groups."""
        rows = (
            (self._kind, message.filter, msgspec.msgpack.encode(Queued.of(message))) for message in messages
        )
        self._scratch.executemany("INSERT INTO shared VALUES (?, ?, ?)", rows)

    def _added(self, group: str) -> Iterator[Queued]:
        query = "SELECT entry FROM shared WHERE kind = ? AND name = ? ORDER BY rowid"
        for (entry,) in self._scratch.execute(query, (self._kind, group)):
            yield msgspec.msgpack.decode(entry, type=Queued)


class DeviceGroups(_Groups):
    """The groups that `tbmq.msg.shared` serves. Construct it before the sessions are read."""

    def __init__(self, logs: Logs, persisted: PersistedQueues, scratch: sqlite3.Connection) -> None:
        super().__init__(logs, scratch)
        self._persisted = persisted
        self._applied = applied_events(logs)

    def entries(self) -> Iterator[Entry]:
        """Each group that has messages, and those. Call it once the sessions are saved."""
        persisted = self._persisted
        persisted.follow_shares(with_removals=True)
        states, parked = self._read_states()
        # After the states, because a dispatcher reports these before it commits its position.
        self.add(persisted.take_stranded(queued_late(self._logs, self._applied)))
        self.add(persisted.take_shares(parked=False))  # a member is given the oldest
        for group in parked:
            self.add(persisted.take(group)[0])
        persisted.follow_shares(with_removals=False)
        self.add(persisted.take_shares(parked=False))
        self.add(persisted.take_shares(parked=True))
        self.add(self._undispatched(states))
        for (group,) in self._scratch.execute(
            "SELECT DISTINCT name FROM shared WHERE kind = ?", (self._kind,)
        ):
            yield Group(group)
            yield from self._added(group)

    def _read_states(self) -> tuple[dict[int, DispatchState], set[str]]:
        """The dispatchers' states by partition, and the groups with parked messages."""
        topic = self._logs.topics.share_states
        states = dict[int, DispatchState]()
        parked = set[str]()
        for partition in self._logs.ends(topic):
            latest = {record.key(): record.value() for record in self._logs.compacted(topic, partition)}
            for key, value in latest.items():
                with suppress(RecordError):
                    if value is None:
                        continue
                    if (group := shared_record.decode_state_key(key)) is None:
                        states[partition] = shared_record.decode_state(value)
                    else:
                        parked.add(group)
        return states, parked

    def _undispatched(self, states: dict[int, DispatchState]) -> Iterator[Message]:
        topic = self._logs.topics.shares
        for partition, end in self._logs.ends(topic).items():
            state = states.get(partition, DispatchState())
            for message in self._logs.messages(topic, partition, state.next_offset, end):
                is_repeat = not is_of_dispatcher(message.source_partition) and state.repeats.is_repeat(
                    message.source_partition, message.source_offset, "", message.filter
                )
                if (
                    not is_repeat
                    and is_group(message.filter)
                    and h.first(message.headers, h.QOS) in (b"1", b"2")
                ):
                    yield message


class ApplicationGroups(_Groups):
    """The groups of APPLICATIONs. Construct it before the ends of the members' topics are taken."""

    def __init__(self, logs: Logs, scratch: sqlite3.Connection) -> None:
        super().__init__(logs, scratch)
        prefix = logs.topics.application_share_prefix
        self._ends = {topic: logs.ends(topic) for topic in sorted(logs.existing) if topic.startswith(prefix)}
        self._committed: dict[str, dict[str, dict[int, tuple[int, str]]]] = {
            share_topic: {} for share_topic in self._ends
        }
        """By topic and group."""
        for member in self._members() if self._ends else ():
            topic = f"{prefix}{member.target}"
            group = member.subscribed_filter
            if topic in self._committed and group not in self._committed[topic]:
                name = consumer_group(logs.topics.prefix, str(member.share_group), str(member.target))
                self._committed[topic][group] = logs.committed(name, topic)

    def entries(self) -> Iterator[Entry]:
        """Each shared-subscription topic, its groups and their messages. Call it once the sessions are saved."""
        logs = self._logs
        for topic, groups in self._committed.items():
            ends = logs.ends(topic)
            yield SharedTopic(
                topic.removeprefix(logs.topics.application_share_prefix), len(ends), logs.retention(topic)
            )
            for group in sorted(groups):
                yield Group(group, is_of_applications=True)
                yield from self._added(group)
                for partition, end in ends.items():
                    yield from map(Queued.of, self._waiting(topic, partition, end, group))

    def with_unordered_backlog(self) -> Iterator[str]:
        """The groups that have undispatched messages in a topic of several partitions, which have no common order."""
        for topic, groups in self._committed.items():
            ends = self._ends[topic]
            for group in sorted(groups) if len(ends) > 1 else ():
                waiting = (self._waiting(topic, partition, end, group) for partition, end in ends.items())
                if next(chain.from_iterable(waiting), None) is not None:
                    yield group

    def _waiting(self, topic: str, partition: int, end: int, group: str) -> Iterator[Message]:
        """What was undispatched at the construction, and what members have returned since."""
        start, metadata = self._committed[topic][group].get(partition, (0, ""))
        seen = GroupDeduplication.from_text(metadata)
        first_end = self._ends[topic].get(partition, 0)
        for message in self._logs.messages(topic, partition, start, end):
            if is_of_application_share(message.source_partition):
                if message.filter == group:
                    yield message
            elif message.offset < first_end and not seen.is_repeat(
                message.source_partition, message.source_offset
            ):
                yield message

    def _members(self) -> Iterator[SubscriptionRecord]:
        topic = self._logs.topics.subscriptions
        for partition in self._logs.ends(topic):
            members: dict[bytes | None, SubscriptionRecord] = {}
            for record in self._logs.compacted(topic, partition):
                members.pop(record.key(), None)
                with suppress(RecordError):
                    subscription = subscription_record.decode(record.key(), record.value() or b"")
                    if subscription.share_group and subscription.kind == subscription_record.APPLICATION_KIND:
                        members[record.key()] = subscription
            yield from members.values()
