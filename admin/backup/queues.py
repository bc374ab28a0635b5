"""Reads the queues of DEVICEs, APPLICATIONs and share groups, without duplicates and finished messages."""

import sqlite3
from collections.abc import Iterator
from itertools import batched

from admin.backup.entries import Entry, Queued
from admin.backup.groups import ApplicationGroups, DeviceGroups
from admin.backup.history import Changes, with_version
from admin.backup.logs import Logs
from admin.backup.persisted import PersistedQueues
from admin.backup.sessions import Returning, StoredSession, read_sessions
from sluicemq.contracts.application_progress import Progress, unfinished
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.publish_record import ROUTES_VERSION
from sluicemq.contracts.routed_record import includes
from sluicemq.contracts.session_event import APPLICATION, Subscription
from sluicemq.contracts.shared_record import is_group
from sluicemq.formats import headers as h
from sluicemq.formats.topics import matches
from sluicemq.stores.port import Store

_PER_READ = 32  # sessions whose queues are read from the store together
_WINDOW = 1_000
"""The default of `MQTT_MAX_IN_FLIGHT_MSGS`: how many messages a lost connection may have sent."""


class Queues:
    """The messages that were queued at its construction. Read `of_sessions` first, then `of_groups`."""

    def __init__(self, logs: Logs, store: Store | None, scratch: sqlite3.Connection) -> None:
        self._logs = logs
        topics = logs.topics
        self._application_groups = ApplicationGroups(logs, scratch)
        logs.list_topics()  # a new member may have been given older messages
        applications = [(name, 0) for name in logs.existing if name.startswith(topics.application_prefix)]
        self._ends = logs.offsets.ends_of(applications) if applications else {}
        self._persisted = PersistedQueues(logs, store, scratch)
        self._device_groups = DeviceGroups(logs, self._persisted, scratch)

    def of_sessions(self, now_ms: int) -> Iterator[Entry]:
        """Each session and its messages."""
        for entry in self._prefetching(read_sessions(self._logs, now_ms)):
            if isinstance(entry, StoredSession):
                yield from self._of_session(entry, now_ms)
            else:
                is_application = entry.pending.client_type == APPLICATION
                (self._application_groups if is_application else self._device_groups).add(
                    self._returning(entry)
                )

    def of_groups(self) -> Iterator[Entry]:
        """The shared-subscription topics, and the groups with the messages that no saved session has."""
        yield from self._device_groups.entries()
        yield from self._application_groups.entries()

    def _prefetching(self, found: Iterator[StoredSession | Returning]) -> Iterator[StoredSession | Returning]:
        for some in batched(found, _PER_READ, strict=False):
            self._persisted.prefetch(entry.client_id for entry in some if isinstance(entry, StoredSession))
            yield from some

    def _of_session(self, session: StoredSession, now_ms: int) -> Iterator[Entry]:
        retention = {}
        if session.record.client_type == APPLICATION:
            messages, received = self._of_application(session)
            retention = self._logs.retention(self._logs.topics.application(session.client_id))
        else:
            messages, received = self._persisted.take(session.client_id)
        sent = set(session.record.sent)
        history = session.record.history
        changes = Changes(history, session.subscriptions) if history else None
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
            queued = Queued.of(message)
            if uncertain and h.first(message.headers, h.QOS) == b"2":
                uncertain -= 1
                queued.packet_id = session.packet_id(message.offset)
            elif message.offset in sent:
                queued.packet_id = session.packet_id(message.offset)
            if changes is None or queued.is_retained_copy or is_group(message.filter):
                is_wanted = not _predates(message, session.subscriptions)
                if h.first(queued.headers, ROUTES_VERSION):  # it would seem newer than future changes
                    queued.headers = with_version(queued.headers, 0)
            else:
                later = changes.count_later(message)
                is_wanted = later is not None
                queued.headers = with_version(queued.headers, later or 0)
            if is_wanted or queued.packet_id is not None:
                yield queued

    def _of_application(self, session: StoredSession) -> tuple[Iterator[Message], set[int]]:
        if (progress := session.progress) is None:
            return iter(()), set()
        return self._unfinished(session.client_id, progress), set(progress.received)

    def _returning(self, returning: Returning) -> Iterator[Message]:
        pending = returning.pending
        key = pending.queue or returning.client_id
        if pending.client_type == APPLICATION:
            queue = self._unfinished(returning.client_id, pending.progress, pending.end)
        elif pending.end is None:
            queue = self._persisted.take_ended(key)
        else:
            cleared = self._persisted.cleared(key, range(pending.progress.floor, pending.end))
            is_unfinished = unfinished(pending.progress)
            queue = (message for message in cleared if is_unfinished(message.offset, message.filter))
        for queued in queue:
            if is_group(queued.filter) and not pending.may_have_sent(queued):
                yield queued

    def _unfinished(self, client_id: str, progress: Progress, before: int | None = None) -> Iterator[Message]:
        """The messages in an APPLICATION's topic that need a PUBLISH."""
        topic = self._logs.topics.application(client_id)
        repeats = Repeats.from_json(progress.marks)
        end = self._ends.get((topic, 0), 0)
        is_unfinished = unfinished(progress)
        for message in self._logs.messages(
            topic, 0, progress.floor, end if before is None else min(end, before)
        ):
            is_repeat = repeats.is_repeat(message.source_partition, message.source_offset, "", message.filter)
            if not is_repeat and is_unfinished(message.offset, message.filter):
                yield message


def _predates(message: Message, subscriptions: dict[str, Subscription]) -> bool:
    """Whether each matching subscription is newer than the message. A restored one could no longer tell."""

    def is_newer(subscription: Subscription) -> bool:
        return includes(subscription.floors, message.source_partition, message.source_offset)

    own = subscriptions.get(message.filter)
    if own is not None and not is_newer(own):
        return False
    matching = [
        subscription
        for name, subscription in subscriptions.items()
        if not is_group(name) and matches(name, message.topic)
    ]
    return bool(matching) and not is_group(message.filter) and all(map(is_newer, matching))
