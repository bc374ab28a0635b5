"""`confluent_kafka.Consumer`. It fetches in the background, into a queue that the application polls."""

from collections import deque
from dataclasses import dataclass, field
from functools import partial

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, KafkaError, Message, TopicPartition

from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Client, Connection, failure
from tests.simulation.kafka.fetching import Fetch
from tests.simulation.kafka.membership import Membership
from tests.simulation.machine.scheduler import scheduler

_SHORTEST_WORK = 0.001
"""The time for records is collected up to this, which saves most switches between threads."""


@dataclass(slots=True, eq=False)
class _Cursor:
    """A seek or a pause replaces it, which discards what was fetched for it."""

    place: tuple[str, int]
    fetch_at: int
    position: int = OFFSET_INVALID
    """After the last record or marker that the application has passed."""
    reported_end: int = -1
    began_at: int = field(init=False)

    def __post_init__(self):
        self.began_at = self.fetch_at


def _place(partition):
    return partition.topic, partition.partition


class Consumer(Client):
    def __init__(self, config):
        super().__init__(config)
        self._cursors = {}
        self._paused = set()
        """It outlasts the assignment."""
        self._queue = deque()
        """(cursor, its position afterwards, a message or None)."""
        self._fetching, self._fetch, self._is_fetch_due = Connection(self), None, False
        self._is_committed = config.get("isolation.level", "read_committed") == "read_committed"
        self._membership = Membership(self, self._waiters)
        self._unpaid = 0.0

    def assign(self, partitions):
        self.unassign()
        self.incremental_assign(partitions)

    def unassign(self):
        self._cursors.clear()
        self._changed()

    def incremental_assign(self, partitions):
        for partition in partitions:
            if _place(partition) in self._cursors:
                raise failure(KafkaError._CONFLICT)
            self._cursors[_place(partition)] = _Cursor(_place(partition), partition.offset)
        self._changed()

    def incremental_unassign(self, partitions):
        for partition in partitions:
            if self._cursors.pop(_place(partition), None) is None:
                raise failure(KafkaError._INVALID_ARG)
        self._changed()

    def seek(self, partition):
        if (old := self._cursors.get(_place(partition))) is None:
            raise failure(KafkaError._STATE)
        self._cursors[old.place] = _Cursor(old.place, partition.offset)
        self._changed()

    def pause(self, partitions):
        self._paused.update(map(_place, partitions))
        for old in filter(None, map(self._cursors.get, map(_place, partitions))):
            resume_at = old.began_at if old.position == OFFSET_INVALID else old.position
            self._cursors[old.place] = _Cursor(old.place, resume_at, old.position)
        self._changed()

    def resume(self, partitions):
        self._paused.difference_update(map(_place, partitions))
        self._changed()

    def position(self, partitions):
        cursors = [(place, self._cursors.get(place)) for place in map(_place, partitions)]
        return [
            TopicPartition(*place, cursor.position if cursor else OFFSET_INVALID) for place, cursor in cursors
        ]

    def poll(self, timeout=-1):
        messages = self.consume(1, timeout)
        return messages[0] if messages else None

    def consume(self, num_messages=1, timeout=-1):
        if self.is_closed:
            raise RuntimeError("Consumer closed")
        messages, membership, deadline = [], self._membership, scheduler.now + timeout
        while True:
            if membership.events and (error := membership.serve()) is not None:
                messages.append(Message(error=error))
            if self._queue:
                self._take(messages, num_messages)
            if len(messages) == num_messages or (timeout >= 0 and scheduler.now >= deadline):
                break
            self._waiters.wait(deadline - scheduler.now if timeout >= 0 else None)
        membership.polled_at = scheduler.now
        self._unpaid += len(messages) * broker.speed.per_record
        if self._unpaid > _SHORTEST_WORK:
            unpaid, self._unpaid = self._unpaid, 0.0
            scheduler.work(unpaid)
        return messages

    def get_watermark_offsets(self, partition, timeout=-1):
        if (
            found := self._call(lambda answer: answer(broker.partition(*_place(partition))), timeout)
        ) is None:
            raise failure(KafkaError._UNKNOWN_PARTITION)
        return found.start, found.visible_end(self._is_committed)

    def committed(self, partitions, timeout=-1):
        group, places = broker.groups[self.config["group.id"]], list(map(_place, partitions))
        offsets = self._call(
            partial(group.fetch_stable_offsets, places if self._is_committed else ()), timeout
        )
        found = [(place, *offsets.get(place, (OFFSET_INVALID, None))) for place in places]
        return [
            TopicPartition(*place, offset, metadata) if metadata else TopicPartition(*place, offset)
            for place, offset, metadata in found
        ]

    def subscribe(self, topics, on_assign, on_revoke, on_lost):
        self._membership.subscribe(topics, on_assign, on_revoke, on_lost)

    def unsubscribe(self):
        self._membership.unsubscribe()

    def memberid(self):
        return self._membership.member_id or None

    def consumer_group_metadata(self):
        return self.config["group.id"], self._membership.identity()

    def close(self):
        if not self.is_closed:
            self._membership.close()
            self.is_closed = True
            self.unassign()

    def _take(self, messages, most):
        while self._queue and len(messages) < most:
            cursor, position, message = self._queue.popleft()
            if self._cursors.get(cursor.place) is not cursor:
                continue
            if position is not None:
                cursor.position = position
            if message is not None:
                messages.append(message)
        self._fetch_soon(self.config.get("fetch.queue.backoff.ms", 1_000) / 1_000)

    def _changed(self):
        self._queue = deque(item for item in self._queue if self._cursors.get(item[0].place) is item[0])
        if self._fetch is not None:
            self._fetch.expire()
        self._fetch_soon(0.001)

    def _fetch_soon(self, most_seconds):
        if self._fetch is None and not self._is_fetch_due:
            self._is_fetch_due = True
            self.process.call_later(scheduler.random.random() * most_seconds, self._send_fetch)

    def _send_fetch(self):
        self._is_fetch_due = False
        if self._fetch is not None or self._is_queue_full():
            return
        cursors = [cursor for cursor in self._cursors.values() if cursor.place not in self._paused]
        if not cursors:
            return
        for cursor in cursors:
            self._resolve(cursor)
        reports_ends = self.config.get("enable.partition.eof", False)
        awaits_end = reports_ends and any(cursor.reported_end != cursor.fetch_at for cursor in cursors)
        offsets = {cursor.place: cursor.fetch_at for cursor in cursors}
        self._fetch = Fetch(offsets, self.config, awaits_end=awaits_end)
        self._fetching.send(self._fetch.handle, partial(self._fetched, cursors))

    def _is_queue_full(self):
        """Only the bytes of values count."""
        if len(self._queue) >= self.config.get("queued.min.messages", 100_000):
            return True
        queued_bytes = sum([len(message) for _, _, message in self._queue if message is not None])
        return queued_bytes >= self.config.get("queued.max.messages.kbytes", 65_536) * 1_000

    def _resolve(self, cursor):
        """Replace a logical offset. It is looked up only now, so the end may have moved since `assign`."""
        if cursor.fetch_at >= 0 or (partition := broker.partition(*cursor.place)) is None:
            return
        is_stored = cursor.fetch_at not in (OFFSET_BEGINNING, OFFSET_END)
        is_latest = cursor.fetch_at == OFFSET_END or (is_stored and self._resets_to_end)
        cursor.fetch_at = partition.visible_end(self._is_committed) if is_latest else partition.start
        cursor.began_at = cursor.fetch_at

    @property
    def _resets_to_end(self):
        return self.config.get("auto.offset.reset", "latest") == "latest"

    def _fetched(self, cursors, result):
        self._fetch, before = None, len(self._queue)
        by_place = {cursor.place: cursor for cursor in cursors if self._cursors.get(cursor.place) is cursor}
        for place, fetched in result.items():
            if place in by_place:
                self._enqueue(by_place[place], fetched)
        if len(self._queue) > before:
            self._waiters.notify_all()
        self._send_fetch()

    def _enqueue(self, cursor, fetched):
        queue, place = self._queue, cursor.place
        if fetched.valid is not None:
            cursor.fetch_at = fetched.valid.stop if self._resets_to_end else fetched.valid.start
            return
        for offset, key, value, headers, timestamp, *_ in fetched.entries:
            message = Message(*place, offset, key, value, list(headers) or None, None, timestamp)
            queue.append((cursor, offset + 1, message))
        last = fetched.entries[-1].offset + 1 if fetched.entries else cursor.fetch_at
        if fetched.next_offset > last:
            queue.append((cursor, fetched.next_offset, None))
        cursor.fetch_at = fetched.next_offset
        is_new_end = fetched.is_at_end and cursor.reported_end != cursor.fetch_at
        if is_new_end and self.config.get("enable.partition.eof", False):
            cursor.reported_end = cursor.fetch_at
            end = Message(*place, cursor.fetch_at, error=KafkaError(KafkaError._PARTITION_EOF))
            queue.append((cursor, None, end))
