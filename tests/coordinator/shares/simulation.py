"""Real dispatchers over lists instead of Kafka, with one partition for each topic.

There are no threads. Wherever a process waits for Kafka, the seed may let the rest of the world take steps first, which
is a stall, or make the write fail.
"""

import random
from collections import defaultdict
from concurrent.futures import Future
from types import SimpleNamespace

from confluent_kafka import Message, TopicPartition

from contracts import persisted_record
from contracts.kafka_topics import KafkaTopics
from contracts.persisted_log import PartitionFold
from contracts.share_strategies import Strategies, StrategyName
from coordinator.forwarding.backlogs import Queue
from coordinator.shares.dispatcher import Dispatcher
from coordinator.subscriptions.groups import ShareGroups
from kafkaio.groups.role import GroupBatch, Takeover
from sluicemq.kafka.errors import KafkaNotReadyError
from sluicemq.kafka.timeouts import RoundTrip
from telemetry.counters import Counters
from tests.coordinator.shares.test_dispatch import message

TOPICS = KafkaTopics()


class Inline:
    """An executor without a thread."""

    def submit(self, function, *arguments):
        outcome = Future()
        try:
            outcome.set_result(function(*arguments))
        except KafkaNotReadyError as error:
            outcome.set_exception(error)
        return outcome


class Writes(list):
    """The records of a transaction."""

    def produce(self, topic, value, key, headers=(), partition=-1, on_delivery=None):
        assert partition <= 0
        self.append((topic, value, key, headers, on_delivery))

    def watch(self, _destinations, _topics):
        pass

    def flush(self):
        pass


class Producer:
    """Without transactions. Of a failed flush, some records arrive at once, some later and some never."""

    def __init__(self, world):
        self._world, self._queue = world, []

    def produce(self, topic, value, key, _partition, on_delivery, headers, **_):
        self._queue.append((topic, value, key, headers, on_delivery))

    def flush(self, _seconds):
        world, records, self._queue = self._world, self._queue, []
        cut = world.random.randint(0, len(records))
        world.write(records[:cut])
        world.late.append(rest := records[cut:])
        world.stall(0.5)
        if world.fails():
            del rest[world.random.randint(0, len(rest)) :]
            raise KafkaNotReadyError("not acknowledged")
        world.write(rest)
        rest.clear()
        world.late = list(filter(None, world.late))
        world.stall()
        return 0


class Group:
    """A consumer group. A member that loses the partition notices late, and Kafka rejects its transactions."""

    def __init__(self, world, topic, new_role):
        self.world, self.topic, self._new_role = world, topic, new_role
        self.workers = [Worker(self, new_role()) for _ in range(2)]
        self.assigned, self.generation, self.committed = self.workers[0], 0, 0

    def step(self):
        self.world.random.choice([self.assigned, *self.workers]).step()

    def move(self):
        world, worker = self.world, self.assigned
        if world.fails(0.2):  # a crash
            self.workers[self.workers.index(worker)] = Worker(self, self._new_role())
        elif not world.fails(0.8):  # otherwise its session has timed out
            if worker.is_busy:
                return
            worker.hand_over()
        self.assigned, self.generation = world.random.choice(self.workers), self.generation + 1


class Worker:
    """What `GroupWorker` does for a role."""

    def __init__(self, group, role):
        self.group, self.world, self.role = group, group.world, role
        self.state, self.generation, self.is_busy = None, -1, False

    def step(self):
        group, world = self.group, self.world
        if self.is_busy:
            return
        if group.assigned is self and (self.state is None or self.generation != group.generation):
            ends = defaultdict(int, {topic: len(log) for topic, log in world.logs.items()})
            takeover = Takeover(0, TopicPartition(group.topic, 0, group.committed), ends, world, world)
            self.state, self.generation = self.role.load(takeover), group.generation
        if self.state is not None:
            start = self.state.next_offset
            self._run(self.role.process, world.logs[group.topic][start : start + world.random.randrange(7)])

    def hand_over(self):
        if self.state is not None:
            self._run(self.role.hand_over, [])
        self.state = None

    def _run(self, call, records):
        self.is_busy = True
        try:
            call(GroupBatch({0: self.state}, {0: records} if records else {}, self._commit))
        except KafkaNotReadyError:
            self.state = None
        self.is_busy = False

    def _commit(self, offsets, write, _changed):
        self.world.stall()
        write(records := Writes())
        if self.generation != self.group.generation or self.world.fails():
            raise KafkaNotReadyError("aborted")
        self.world.write(records)
        self.group.committed = offsets[0].offset
        if self.world.fails():
            raise KafkaNotReadyError("committed, but the answer was lost")


class World:
    """The logs and the dispatchers. It stands in for `RangeReader`, `Offsets` and `Backlogs`."""

    def __init__(self, seed, has_faults):
        self.random, self.has_faults = random.Random(seed), has_faults
        self.logs, self.late, self.fold = defaultdict(list), [], PartitionFold(None)
        self.now, self.views, self.members = 0.0, [], {}
        self.published = {}
        """Payload → group and QoS."""
        self.context = SimpleNamespace(
            kafka="127.0.0.1:0",
            node="n",
            topics=TOPICS,
            member="n:boot",
            session_timeout_ms=6_000,
            is_cut_off=lambda: False,
            destinations=SimpleNamespace(unavailable=lambda _: set()),
            round_trip=RoundTrip(10),
            counters=Counters(),
            config=SimpleNamespace(session_timeout=6.0, strategies=Strategies(StrategyName.ROUND_ROBIN)),
        )
        self.dispatchers = Group(self, TOPICS.shares, self._new_dispatcher)
        self.steps = {self.dispatchers.step: 10, self.dispatchers.move: 2, self.arrive_late: 1}
        """With their weights."""
        self._stalls = 0

    def run(self, count):
        for step in self.random.choices(list(self.steps), list(self.steps.values()), k=count):
            self.now += 0.05
            step()

    def fails(self, chance=0.04):
        return self.has_faults and self.random.random() < chance

    def stall(self, chance=0.1):
        if self.steps and self._stalls < 2 and self.random.random() < chance:
            self._stalls += 1
            self.run(self.random.randrange(15))
            self._stalls -= 1

    def arrive_late(self):
        if self.late:
            self.write(records := self.late.pop(0))
            records.clear()

    def write(self, records):
        for topic, value, key, headers, on_delivery in records:
            log = self.logs[topic]
            log.append(Message(partition=0, offset=len(log), key=key, value=value, headers=list(headers)))
            if topic == TOPICS.persisted:
                self.fold.take(persisted_record.decode(len(log) - 1, key, value, headers))
            if on_delivery is not None:
                on_delivery(None, log[-1])

    def route(self, group, qos, number=None, topic=TOPICS.shares):
        """Write a new message as the router does, or the one with this number again."""
        number = len(self.published) if number is None else number
        self.published[b"%d" % number] = group, qos
        self.write([(topic, b"%d" % number, group.encode(), message(qos, f"0:{number}", group), None)])

    def set_member(self, client_id, group, record):
        """Write a subscription's record, or None for its tombstone."""
        self.members[client_id, group] = record
        for groups in self.views:
            groups.put(record) if record else groups.remove(client_id, group)

    def view(self, _is_stopping=None):
        self.views.append(groups := ShareGroups())
        for record in filter(None, self.members.values()):
            groups.put(record)
        return SimpleNamespace(groups=groups, catch_up=self.stall)

    def latest(self, topic, _partition, start, end):
        return list({record.key(): record for record in self.logs[topic][start:end]}.values())

    def records(self, topic, _partition, start, end):
        yield from self.logs[topic][start:end]

    def end(self, topic, _partition):
        return len(self.logs[topic])

    def queue(self, key):
        return list(self.fold.clients[key].added.values()) if key in self.fold.clients else []

    def read(self, key):
        queued = self.queue(key)
        if self.random.random() < 0.5:
            self.arrive_late()
        self.stall()
        return Queue(queued, range(0))

    def messages(self, key, offsets):
        return [one for one in self.queue(key) if one.offset in offsets]

    def _new_dispatcher(self):
        dispatcher = Dispatcher(self.context, self, self, set)
        dispatcher._appends.connect = lambda: Producer(self)
        dispatcher._commits._thread, dispatcher._commits._clock = Inline(), lambda: self.now
        return dispatcher
