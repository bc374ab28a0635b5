"""Persistent members leave and return in seeded orders, with real owners and dispatchers that stall, fail and move."""

from collections import Counter, defaultdict, deque
from concurrent.futures import Future
from contextlib import closing
from itertools import count
from types import SimpleNamespace

import pytest

from contracts import persisted_record, session_event
from contracts.application_progress import Progress
from contracts.application_shares import source_of
from contracts.link.port import Result
from contracts.persisted_log import PartitionFold
from contracts.persisted_record import EventKind
from contracts.routed_record import decode_route
from contracts.session_event import (
    APPLICATION,
    DEVICE,
    NEVER,
    ApplicationProgress,
    ConnectionEnded,
    ConnectRequested,
    Subscribed,
    Subscription,
    Unsubscribed,
)
from contracts.session_subscriptions import record_of
from contracts.shared_record import encode_dispatched
from contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from coordinator.forwarding.backlogs import Backlogs
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.sessions import owner, transactions
from coordinator.sessions.effects import Subscribe, Unsubscribe
from coordinator.sessions.releases import Releases
from coordinator.sessions.returns.reader import QueueReader
from coordinator.sessions.returns.scheduler import ReturnScheduler
from coordinator.shares.applications.dispatch import GroupPartition
from coordinator.subscriptions.tombstones import RecentTombstones
from edge.gateway.delivery.applications.reading import Reading, RecordKind
from edge.gateway.delivery.requeuing import Requeuing
from kafkaio import KafkaException
from stores import Limits, open_store
from stores.errors import StoreUnavailableError
from tests.coordinator.shares.simulation import TOPICS, Group, World

GROUP = "$share/g/t"
SHARE = Subscription(GROUP, 2)
WINDOW = 2


class Connection:
    """A member and its node. Its events reach Kafka some steps later, in order."""

    def __init__(self, world, client_id, clean_start):
        self.world, self.client_id, self.id = world, client_id, f"c{next(world.numbers)}"
        self.granted, self.reading, self.is_open, self.is_member = None, None, True, False
        self.events, self.unsent, self.in_flight, self.position = deque(), deque(), {}, 0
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
        self.requeuing.uncertain_end = end if granted.is_sent_unknown else 0
        if self.world.kind == APPLICATION:
            self.reading = Reading(granted.application or Progress(end))
            self._report()
        self.is_member = bool(granted.subscriptions)
        self._announce(online=True)
        self.pump()

    def toggle(self):
        self.is_member = not self.is_member
        if self.is_member:
            self.send(self.client_id, Subscribed("n", self.id, (SHARE,)))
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
            self.world.sent.add((message.value, self.client_id, message.offset))

    def acknowledge(self):
        for offset, message in self.in_flight.items():
            self.world.acknowledged[message.value] += 1
            self.requeuing.sent.discard(offset)
            if self.reading:
                self.reading.done(offset)
                self._report()
            else:
                value, headers = persisted_record.encode_event(EventKind.ACKED, [offset])
                self.world.write([(TOPICS.persisted, value, self.client_id.encode(), headers, None)])
        self.in_flight.clear()
        self.pump()

    def close(self, expiry):
        self.is_open, sent = False, (*self.in_flight, *self.requeuing.sent)
        is_partial = bool(self.unsent) and self.unsent[0].offset < self.requeuing.uncertain_end
        self._announce(online=False)
        ended = ConnectionEnded("n", "boot", self.id, expiry, 0, sent=sent, is_sent_partial=is_partial)
        self.send(self.client_id, ended)
        self.flush()

    def lose(self):
        """Its waiting events arrive after the loss, or never."""
        self.is_open = False
        self.world.event(self.client_id, ConnectionEnded("n", "another boot", self.id, None, 0))
        self.world.lost.append(self)

    def _new_messages(self):
        log, key = self.world.log_of(self.client_id), self.client_id.encode()
        start, self.position = self.position, len(log)
        if self.reading is None:
            return [one for one in self.world.queue(self.client_id) if one.offset >= start]
        return [
            persisted_record.decode(one.offset(), key, one.value(), one.headers())
            for one in log[start:]
            if self.reading.take(one.offset(), decode_route(one.headers())) is RecordKind.NEW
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


class Members(World):
    """The member `stays` never leaves the group, and `lost` is the one whose node fails."""

    def __init__(self, seed, kind, has_faults, store=None):
        """With a store, the owners read the queues from that and the log."""
        super().__init__(seed, has_faults)
        self.store = store
        self.kind, self.numbers, self.connections, self.lost = kind, count(), {}, []
        self.reads, self.qos_weights = deque(), [1, self.random.choice([0, 0.1, 1])]
        self.sent, self.acknowledged = set(), Counter()
        self.context.partitions, self.context.topic_cache = (
            defaultdict(lambda: 1),
            SimpleNamespace(problem=lambda _: None),
        )
        vars(self.context.config).update(
            app_removal_delay=3_600,
            sessions_limit=0,
            applications_limit=0,
            wills_max_bytes=0,
            presence=False,
            batch_delay=0,
        )
        self.owners = Group(self, TOPICS.session_requests, self._new_owner)
        self._shared = GroupPartition(0, source_of("topic", "g", 0), group=GROUP)
        self.topic = TOPICS.shares if kind == DEVICE else TOPICS.application_share("t")
        steps = (
            self.steps | {self.dispatchers.move: 0.5}
            if kind == DEVICE
            else {self.dispatch_to_applications: 5}
        )
        self.settle("stays")
        self.has_faults = has_faults
        self.steps = steps | {self.publish: 4, self.act: 20, self.owners.step: 12, self.owners.move: 0.5}
        self.steps[self.finish_read] = 3
        if store:
            self.steps[self.sink] = 3

    def sink(self):
        fold = PartitionFold(self.store.partition_position(0))
        for one in self.logs[TOPICS.persisted][fold.next_offset :]:
            fold.take(persisted_record.decode(one.offset(), one.key(), one.value(), one.headers()))
        if fold.clients:
            self.store.write(0, fold.batch())

    def event(self, client_id, event):
        self.write([(TOPICS.session_requests, session_event.encode(event), client_id.encode(), [], None)])

    def log_of(self, client_id):
        return self.logs[TOPICS.persisted if self.kind == DEVICE else TOPICS.application(client_id)]

    def announce(self, client_id, online):
        kind = DEVICE_KIND if self.kind == DEVICE else APPLICATION_KIND
        self.set_member(client_id, GROUP, record_of(client_id, "n", SHARE, kind, online=online))

    def partition_count(self, _topic):
        return 1

    def submit(self, read, wanted):
        """As an owner's threads: the result of a read takes some steps."""
        outcome = Future()
        try:
            self.reads.append((outcome, read(wanted)))
        except (KafkaException, StoreUnavailableError) as error:
            outcome.set_exception(error)
        return outcome

    def finish_read(self):
        if self.reads:
            Future.set_result(*self.reads.popleft())

    def publish(self):
        [qos] = self.random.choices([1, 2], self.qos_weights)
        for _ in range(self.random.randrange(6)):
            self.route(GROUP, qos, topic=self.topic)

    def dispatch_to_applications(self):
        members = [name for name, one in self.connections.items() if one.is_open and one.is_member]
        for record in self.logs[self.topic][self._shared.next_offset :] if members else ():
            one = self._shared.take(record.offset(), record.value(), record.headers())
            headers = encode_dispatched(one.headers, one.source, one.offset, GROUP)
            self.write([(TOPICS.application(self.random.choice(members)), one.value, b"", headers, None)])

    def act(self):
        name = self.random.choice(["stays", "ends", "ends", "lost"])
        if self.lost and self.random.random() < 0.2:
            self.lost.pop().flush()
        if one := self._connected(name, clean_start=name == "ends" and self.random.random() < 0.4):
            actions = [one.pump, one.acknowledge, one.flush, lambda: one.close(NEVER)]
            if name != "stays":
                actions += [one.toggle] * (1 if one.is_member else 5)
            if name == "ends":
                actions.append(lambda: one.close(0))
            self.random.choice(actions)()
            if name == "lost" and one.is_open and self.fails(0.3):
                one.lose()
        if self.random.random() < 0.5:
            self.owners.assigned.step()

    def settle(self, *online):
        """Without further faults, these members work until nothing moves, and the others are offline."""
        self.has_faults, self.steps, idle = False, {}, 0
        while idle < 20:
            before, self.now = sum(map(len, self.logs.values())), self.now + 0.5
            for name in sorted({*online, *(name for name, one in self.connections.items() if one.is_open)}):
                if (one := self._connected(name)) and name not in online:
                    one.close(NEVER)
                elif one:
                    one.acknowledge() if one.is_member else one.toggle()
                    one.flush()
            self.arrive_late()
            self.finish_read()
            self.owners.assigned.step()
            self.dispatchers.assigned.step() if self.kind == DEVICE else self.dispatch_to_applications()
            idle = 0 if self.reads or sum(map(len, self.logs.values())) > before else idle + 1
            assert self.now < 2_000, "messages go round in circles"

    def _connected(self, name, clean_start=False):
        if name not in self.connections or not self.connections[name].is_open:
            self.connections[name] = Connection(self, name, clean_start)
        one = self.connections[name]
        for record in () if one.granted else self.logs[TOPICS.session_responses("n")][::-1]:
            if record.key() == name.encode():
                if (answer := session_event.decode_answer(record.value())).connection == one.id:
                    one.resume(answer)
                break
        return one if one.granted else None

    def _write_subscriptions(self, effects):
        for effect in effects:
            if isinstance(effect, Unsubscribe):
                self.set_member(effect.client_id, GROUP, None)
            elif isinstance(effect, Subscribe):
                self.announce(effect.client_id, online=False)
            if isinstance(effect, Subscribe | Unsubscribe):
                one = self.connections[effect.client_id]
                if one.is_open and one.is_member:  # its node undoes what a former owner writes
                    self.announce(one.client_id, online=True)

    def _new_owner(self):
        ranges = OffsetRangeReader(self.context.kafka, TOPICS.persisted)
        backlogs = Backlogs(self.store, ranges, 1)
        if self.store is None:
            backlogs.read_all = lambda keys: ((key, self.read(key)) for key in keys)
        reader = QueueReader(self.context, backlogs, bool)
        ranges._offsets = ranges._ranges = reader._offsets = reader._ranges = self
        returns = ReturnScheduler(reader, self.view().groups, lambda: self.now)
        returns._threads = self
        writer = transactions.Transactions(self.context, None, None, Releases(backlogs))
        writer._plain = SimpleNamespace(write=self._write_subscriptions)
        liveness = SimpleNamespace(take_lost=list, absent=(), watch=len, look_soon=list)
        fences = SimpleNamespace(update=lambda *_: None)
        made = owner.Owner(self.context, liveness, writer, fences, RecentTombstones(), returns)
        made._removal_gate = SimpleNamespace(
            advance=lambda some: [(one.begin_wait(), one.release()) for one in some]
        )
        return made


@pytest.fixture(autouse=True)
def without_kafka(monkeypatch):
    monkeypatch.setattr(transactions, "PlainEffects", lambda *_: None)
    monkeypatch.setattr(owner, "UNHURRIED", 3_600)  # no timer, so that a seed decides alone


@pytest.fixture
def store(limit, tmp_path):
    if limit is None:
        yield None
        return
    with closing(open_store(f"sqlite:///{tmp_path}/store.db", limits=Limits(limit))) as store:
        yield store


@pytest.mark.parametrize(("kind", "limit"), [(DEVICE, None), (DEVICE, 2), (DEVICE, 50), (APPLICATION, None)])
@pytest.mark.parametrize("seed", range(50, 70))
def test_unsent_messages_reach_another_member_once(seed, kind, store, monkeypatch):
    monkeypatch.setattr("coordinator.sessions.returns.reader.PORTION", 3)
    monkeypatch.setattr("edge.gateway.delivery.requeuing.MOST_DECLINED", 5)
    monkeypatch.setattr("contracts.application_progress.MOST_LISTED", seed % 3 * 4)
    monkeypatch.setattr("coordinator.forwarding.backlogs.PAGE_BYTES", [1, 3_000, 1 << 20][seed % 3])
    has_faults = bool(seed % 2)
    world = Members(seed, kind, has_faults, store)
    world.run(400)
    qos = {payload: level for payload, (_, level) in world.published.items()}

    world.settle("stays")
    unsent = qos.keys() - {payload for payload, _, _ in world.sent}
    assert {one for one in unsent if qos[one] == 1 or not has_faults} == set()

    world.settle("stays", "ends", "lost")
    deliveries = Counter(payload for payload, _, _ in world.sent)
    assert [one for one in qos if qos[one] == 2 and deliveries[one] != 1] == []
    ended = {payload for payload, name, _ in world.sent if name == "ends" and qos[payload] == 2}
    missing = qos.keys() - world.acknowledged.keys()
    assert missing <= ended
    if not has_faults:
        assert set(world.acknowledged.values()) == {1}
        assert len(missing) == world.context.counters.shared_dropped_sent
    if store and not has_faults:
        world.sink()
        assert (store.counts().dropped, store.discarded) == (0, 0)
