"""A share group's persistent members and a real owner, over lists instead of Kafka. A test decides who steps."""

from collections import defaultdict, deque
from concurrent.futures import Future
from itertools import batched, count
from types import SimpleNamespace

import pytest
from confluent_kafka import Message, TopicPartition

from coordinator.forwarding.backlogs import Backlogs
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.sessions import owner, transactions
from coordinator.sessions.effects import Subscribe, Unsubscribe
from coordinator.sessions.returns.reader import QueueReader
from coordinator.sessions.returns.scheduler import ReturnScheduler
from coordinator.subscriptions.groups import ShareGroups
from coordinator.subscriptions.tombstones import RecentTombstones
from edge.gateway.delivery.applications.reading import Reading, RecordKind
from edge.gateway.delivery.requeuing import Requeuing
from sluicemq.contracts import persisted_record, session_event
from sluicemq.contracts.application_progress import Progress, ranges_of
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.persisted_log import PartitionFold
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.session_event import (
    APPLICATION,
    DEVICE,
    NEVER,
    ApplicationProgress,
    ConnectionEnded,
    ConnectRequested,
    SharesAnnounced,
    Subscribed,
    Unsubscribed,
)
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.groups.role import GroupBatch, Takeover
from sluicemq.stores.errors import StoreUnavailableError
from sluicemq.telemetry.counters import Counters

TOPICS = KafkaTopics()
GROUP = "$share/g/t"
WINDOW = 2


class Connection:
    """A member and its node. Its events reach Kafka some steps later, in order."""

    def __init__(self, world, client_id, clean_start):
        self.world, self.client_id, self.id = world, client_id, f"c{next(world.numbers)}"
        self.granted, self.reading, self.is_open, self.is_member = None, None, True, False
        self.events, self.unsent, self.in_flight, self.position = deque(), deque(), {}, 0
        self.handle = None
        self.requeuing = Requeuing(self, self, lambda _: self.is_member, self._declined)
        world.event(client_id, ConnectRequested("n", "boot", self.id, clean_start, NEVER, 5, world.kind, 0))

    def send(self, _client_id, event, done=None):
        self.events.append((event, done))

    def flush(self):
        while self.events:
            event, done = self.events.popleft()
            self.world.event(self.client_id, event)
            if done:
                done(Result())

    def resume(self, granted):
        self.granted, self.requeuing.sent = granted, set(granted.sent)
        end = len(self.world.log_of(self.client_id))
        if self.world.kind == APPLICATION:
            self.reading = Reading(granted.application or Progress(end))
            self._report()
        self.is_member = bool(granted.subscriptions)
        self._announce(online=True)
        self.pump()

    def toggle(self):
        self.is_member = not self.is_member
        if self.is_member:
            self.send(self.client_id, Subscribed("n", self.id, (self.world.share,)))
            self.flush()
            self._announce(online=True)
        else:
            self.world.set_member(self.client_id, GROUP, None)
            self.send(self.client_id, Unsubscribed("n", self.id, (GROUP,)))
            self.requeuing.unsubscribed()
            self.pump()

    def pump(self):
        self.unsent += self._new_messages()
        self.requeuing.sweep(self.unsent)
        while self.unsent and len(self.in_flight) < WINDOW:
            message = self.unsent.popleft()
            self.in_flight[message.offset] = message
        if self.in_flight and self.world.share.qos == 2:
            self.send(self.client_id, SharesAnnounced(self.id, ranges_of(self.in_flight)))

    def close(self, expiry):
        self.is_open, sent = False, (*self.in_flight, *self.requeuing.sent)
        self._announce(online=False)
        ended = ConnectionEnded("n", "boot", self.id, expiry, 0, sent=sent)
        self.send(self.client_id, ended)
        self.flush()

    def _new_messages(self):
        log, key = self.world.log_of(self.client_id), self.client_id.encode()
        start, self.position = self.position, len(log)
        if self.reading is None:
            records = (
                persisted_record.decode(r.offset(), r.key(), r.value(), r.headers()) for r in log[start:]
            )
            return [record for record in records if isinstance(record, persisted_record.Message)]
        return [
            persisted_record.decode(record.offset(), key, record.value(), record.headers())
            for record in log[start:]
            if self.reading.take(record.offset(), decode_route(record.headers())) is RecordKind.NEW
        ]

    def _announce(self, online):
        if self.is_member:
            self.world.announce(self.client_id, online)

    def _declined(self, messages):
        if self.reading:
            for message in messages:
                self.reading.done(message.offset)
            self._report()

    def _report(self):
        self.send(self.client_id, ApplicationProgress(self.id, self.reading.progress()))


class Writes(list):
    """The records of a transaction."""

    def produce(self, topic, value, key, headers=(), partition=-1, on_delivery=None):
        assert partition <= 0
        self.append((topic, value, key, headers, on_delivery))

    def watch(self, _destinations, _topics):
        pass


class Members:
    """It begins with one connected member, `stays`. It also stands in for `RangeReader`, `Offsets` and the threads."""

    def __init__(self, kind, store, share):
        self.kind, self.store, self.share = kind, store, share
        self.numbers, self.connections, self.log_starts = count(), {}, defaultdict(int)
        self.logs, self.reads, self.groups, self.now = defaultdict(list), deque(), ShareGroups(), 0.0
        self.topic = TOPICS.shares if kind == DEVICE else TOPICS.application_share("t")
        self.context = SimpleNamespace(
            kafka="127.0.0.1:0",
            node="n",
            topics=TOPICS,
            member="n:boot",
            session_timeout_ms=6_000,
            is_cut_off=lambda: False,
            destinations=SimpleNamespace(unavailable=lambda _: set()),
            round_trip=RoundTrip(10),
            tenants=TenantRecords(),
            write_state=lambda *_: None,
            counters=Counters(),
            partitions=defaultdict(lambda: 1),
            topic_cache=SimpleNamespace(problem=lambda _: None),
            config=SimpleNamespace(
                session_timeout=6.0,
                app_removal_delay=3_600,
                sessions_limit=0,
                applications_limit=0,
                wills_max_bytes=0,
                presence=False,
                batch_delay=0,
            ),
        )
        self._owner = self._new_owner()
        start = TopicPartition(TOPICS.session_requests, 0, 0)
        self.partition = self._owner.load(Takeover(0, start, defaultdict(int), self, self))
        self._join("stays")

    def step_owner(self):
        self.now += 0.5
        records = self.logs[TOPICS.session_requests][self.partition.next_offset :]
        self._owner.process(GroupBatch({0: self.partition}, {0: records} if records else {}, self._commit))

    def _commit(self, _offsets, write, _changed):
        write(records := Writes())
        self.write(records)

    def write(self, records):
        for topic, value, key, headers, on_delivery in records:
            log = self.logs[topic]
            log.append(Message(partition=0, offset=len(log), key=key, value=value, headers=list(headers)))
            if on_delivery is not None:
                on_delivery(None, log[-1])

    def set_member(self, client_id, group, record):
        """Write a subscription's record, or None for its tombstone."""
        self.groups.put(record) if record else self.groups.remove(client_id, group)

    def latest(self, topic, _partition, start, end):
        return list({record.key(): record for record in self.logs[topic][start:end]}.values())

    def records(self, topic, _partition, start, end):
        for record in self.logs[topic][start:end]:
            if record.offset() >= self.log_starts[topic]:
                yield record

    def batches(self, *range_):
        return map(list, batched(self.records(*range_), 3, strict=False))

    def starts(self, topic, _partitions):
        return {0: self.log_starts[topic]}

    def end(self, topic, _partition):
        return len(self.logs[topic])

    def sink(self):
        fold = PartitionFold(self.store.partition_position(0))
        for record in self.logs[TOPICS.persisted][fold.next_offset :]:
            fold.take(
                persisted_record.decode(record.offset(), record.key(), record.value(), record.headers())
            )
        if fold.clients:
            self.store.write(0, fold.batch())

    def event(self, client_id, event):
        self.write([(TOPICS.session_requests, session_event.encode(event), client_id.encode(), [], None)])

    def log_of(self, client_id):
        return self.logs[TOPICS.persisted if self.kind == DEVICE else TOPICS.application(client_id)]

    def announce(self, client_id, online):
        kind = DEVICE_KIND if self.kind == DEVICE else APPLICATION_KIND
        self.set_member(client_id, GROUP, record_of(client_id, "n", self.share, kind, online=online))

    def partition_count(self, _topic):
        return 1

    def submit(self, read, *arguments):
        """As an owner's threads: the result of a read takes some steps."""
        outcome = Future()
        try:
            self.reads.append((outcome, read(*arguments)))
        except (KafkaException, StoreUnavailableError) as error:
            outcome.set_exception(error)
        return outcome

    def finish_read(self):
        if self.reads:
            Future.set_result(*self.reads.popleft())

    def _join(self, name):
        connection = self.connections[name] = Connection(self, name, clean_start=False)
        self._run_owner()
        [answer] = self.logs[TOPICS.session_responses("n")]
        connection.resume(session_event.decode_answer(answer.value()))
        connection.toggle()
        self._run_owner()

    def _run_owner(self):
        for _ in range(20):
            self.step_owner()

    def _write_subscriptions(self, effects, _confirmed_at_ms):
        for effect in effects:
            if isinstance(effect, Unsubscribe):
                self.set_member(effect.client_id, GROUP, None)
            elif isinstance(effect, Subscribe):
                self.announce(effect.client_id, online=False)
            if isinstance(effect, Subscribe | Unsubscribe):
                connection = self.connections[effect.client_id]
                if connection.is_open and connection.is_member:  # its node undoes what a former owner writes
                    self.announce(connection.client_id, online=True)

    def _new_owner(self):
        ranges = OffsetRangeReader(self.context.kafka, TOPICS.persisted)
        backlogs = Backlogs(self.store, ranges, 1)
        reader = QueueReader(self.context, backlogs, bool)
        ranges._offsets = ranges._ranges = reader._offsets = reader._ranges = self
        returns = ReturnScheduler(reader, self.groups, lambda: self.now)
        returns._reads._threads = self
        writer = transactions.Transactions(self.context, None, None)
        writer._plain = SimpleNamespace(write=self._write_subscriptions)
        liveness = SimpleNamespace(take_lost=list, absent=(), watch=len, look_soon=list)
        fences = SimpleNamespace(update=lambda *_: None)
        made = owner.Owner(self.context, liveness, writer, fences, RecentTombstones(), returns)
        made._removal_gate = SimpleNamespace(
            advance=lambda some: [(record.begin_wait(), record.release()) for record in some]
        )
        return made


@pytest.fixture(autouse=True)
def without_kafka(monkeypatch):
    monkeypatch.setattr(transactions, "PlainEffects", lambda *_: None)
    monkeypatch.setattr(owner, "UNHURRIED", 3_600)  # no timer, so that the test decides alone
