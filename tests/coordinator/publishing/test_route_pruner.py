"""Pruning against a model of Kafka and of routers that stall, resume and overtake each other."""

import random
from collections import deque
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from coordinator.publishing.prober import Prober
from coordinator.publishing.router_view import RouterView
from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.kafka_io import KafkaError, Message
from tests.live.peers import eventually
from tests.seeds import seeds

PARTITIONS = (0, 1)  # of both the publishes and the subscriptions
REJECTED = KafkaError(KafkaError.NOT_ENOUGH_REPLICAS)


@dataclass
class Task:
    """One generation's task for one partition; tests/routing/test_fences.py checks the real plan."""

    generation: int
    partition: int
    offset: int
    fences_from: int
    table: list[list[str]]


class Coordinator:
    """Also the producer and the clock of its `Prober`."""

    pending = 0

    def __init__(self, cluster):
        self.cluster, self.routes, self.unsent = cluster, PendingRoutes(), [deque() for _ in PARTITIONS]
        self.probing = Prober("all", 2, "gw", self, self.routes, RouterView(2, 2), 1, lambda: None)
        self.probing._loop = SimpleNamespace(time=lambda: cluster.now, call_later=lambda *_: None)

    def append(self, _topic, _value, _key, headers, durable, partition):
        self.unsent[partition].append((dict(headers, sender=self), durable))

    enqueue = append

    def flush(self, partition, error=None):
        log = self.cluster.logs[partition]
        while self.unsent[partition]:
            record, durable = self.unsent[partition].popleft()
            if error is None:
                log.append(record)
            durable(error, Message(partition=partition, offset=len(log) - 1))


class Cluster:
    """Every client subscribes to `t`, and is checked with both kinds of deduplication."""

    def __init__(self):
        self.now, self.logs, self.subscriptions, self.tasks = 0, [[], []], [[], []], []
        self.coordinators = [Coordinator(self), Coordinator(self)]
        self.routed = [0, 0]
        self.repeats, self.offsets = Repeats(), DeduplicationOffsets()
        self.expected, self.persisted, self.live = set(), set(), set()

    def subscribe(self, partition, filter="t"):
        offset = len(self.subscriptions[partition])
        client = f"c{partition}-{offset}"
        self.subscriptions[partition].append(client)
        self.offsets.hold(client)
        for coordinator in self.coordinators:
            coordinator.routes.add(partition, offset, filter, client)

    def publish(self, coordinator, partition):
        """Overtakes unsent fences, as the producer of a transaction can."""
        log = self.logs[partition]
        self.expected |= {(partition, len(log), version) for part in self.subscriptions for version in part}
        log.append({"routes": [hit.node for hit in coordinator.routes.match("t", 1)]})

    def start(self, generation):
        table = [list(part) for part in self.subscriptions]
        tasks = [Task(generation, p, self.routed[p], len(self.logs[p]), table) for p in PARTITIONS]
        self.tasks += tasks
        return tasks

    def run(self, task):
        """Route to the end of the log; False if a fence stops the task."""
        source = task.partition
        for record in self.logs[source][task.offset :]:
            if "routes" in record:
                for client in [*task.table[0], *task.table[1], *record["routes"]]:
                    self.deliver(source, task.offset, client)
            elif "probe" in record:
                for p, part in enumerate(task.table):
                    answer = ProbeAnswer(
                        int(record["probe"]), source, task.offset, p, len(part), task.generation
                    )
                    record["sender"].probing.answered(answer)
            elif task.offset >= task.fences_from:
                required = map(int, record["fence"].split(b","))
                if any(len(part) < version for part, version in zip(task.table, required, strict=False)):
                    return False
            task.offset += 1
            self.routed[source] = max(task.offset, self.routed[source])
        return True

    def deliver(self, *delivery):
        if not self.repeats.is_repeat(*delivery, "t"):
            assert delivery not in self.persisted
            self.persisted.add(delivery)
        if self.offsets.take(*delivery):
            assert delivery not in self.live
            self.live.add(delivery)

    def tick(self):
        self.now += 3
        for coordinator in self.coordinators:
            coordinator.probing.start()

    def settle(self, tasks):
        for _ in range(6):
            self.tick()
            for task in tasks:
                for coordinator in self.coordinators:
                    coordinator.flush(task.partition)
                assert self.run(task)

    @property
    def lost(self):
        return self.expected - (self.persisted & self.live)


async def test_a_resumed_router_that_overtakes_its_successor_loses_nothing():
    cluster = Cluster()
    cluster.subscribe(0)
    cluster.settle(stalled := cluster.start(1))
    cluster.subscribe(0)
    cluster.settle(successor := cluster.start(2))
    assert not cluster.coordinators[0].routes
    for _ in range(2):
        cluster.publish(cluster.coordinators[0], 0)
    cluster.run(stalled[0])
    cluster.settle(successor)
    assert not cluster.lost


async def test_a_predecessor_that_outlives_its_successor_is_not_fenced():
    cluster = Cluster()
    cluster.settle(predecessor := cluster.start(1))
    cluster.subscribe(0)
    cluster.settle(cluster.start(2) + predecessor)
    cluster.settle(predecessor)
    assert len(cluster.coordinators[0].routes) == 1


async def test_no_fence_is_written_without_routes_to_prune():
    cluster = Cluster()
    cluster.subscribe(1)
    cluster.settle(cluster.start(1))
    cluster.settle(cluster.start(2))
    assert [record["fence"] for record in cluster.logs[0] if "fence" in record] == [b"0,1"] * len(
        cluster.coordinators
    )


async def test_many_routes_are_pruned_over_several_loop_iterations():
    cluster = Cluster()
    for _ in range(5_000):
        cluster.subscribe(0)
    cluster.settle(cluster.start(1))
    routes = cluster.coordinators[0].routes
    assert 0 < len(routes) < 5_000
    await eventually(lambda: len(routes) == 0, "all are pruned")


async def test_a_false_answer_cannot_make_a_fence_that_no_table_meets():
    cluster = Cluster()
    cluster.subscribe(0)
    cluster.settle([Task(1, p, 0, 0, [["x"] * 99, []]) for p in PARTITIONS])
    assert {record["fence"] for record in cluster.logs[0] if "fence" in record} == {b"1,0"}


@pytest.mark.parametrize("partition", PARTITIONS)
@pytest.mark.parametrize(("filter", "count"), [("other", 1), ("other", 30), ("#", 1), ("t", 3)])
async def test_making_room_stops_no_router_that_has_the_crowd(partition, filter, count):
    cluster = Cluster()
    for _ in range(10):
        cluster.subscribe(0)
    tasks = cluster.start(1)
    for _ in range(count):
        cluster.subscribe(0 if filter == "t" else partition, filter)
    coordinator, retries = cluster.coordinators[0], []
    before = len(coordinator.routes.match("t", 1))
    coordinator.probing.pruner.make_room([("t", 1, False)], lambda: retries.append(None))
    for task in tasks:
        coordinator.flush(task.partition)
        assert cluster.run(task)
    assert len(retries) == 1
    assert len(coordinator.routes.match("t", 1)) <= before - 5


@pytest.mark.parametrize("seed", seeds(10))
async def test_few_fences_make_room_for_any_routes(seed):
    rng, cluster = random.Random(seed), Cluster()
    topics = [f"t/{number}" for number in range(rng.choice((1, 20, 500)))]
    for _ in range(1_000):
        number = int(len(topics) * rng.random() ** 3)
        cluster.subscribe(number % 2, topics[number])
    coordinator = cluster.coordinators[0]
    for _ in range(40):
        coordinator.probing.pruner.make_room([(topic, 1, False) for topic in topics], lambda: None)
        for partition in PARTITIONS:
            coordinator.flush(partition)
    assert not coordinator.routes


@pytest.mark.parametrize("seed", seeds(10))
async def test_random_stalls_lose_nothing(seed):
    rng, cluster = random.Random(seed), Cluster()
    cluster.start(1)
    steps = {
        cluster.tick: 15,
        lambda: cluster.subscribe(partition): 1,
        lambda: cluster.publish(coordinator, partition): 20,
        lambda: coordinator.flush(partition): 25,
        lambda: coordinator.flush(partition, REJECTED): 4,
        lambda: cluster.start(rng.randint(1, 3)): 1,  # numbers repeat
        lambda: cluster.run(rng.choice(cluster.tasks[-2:])): 15,
        lambda: cluster.run(rng.choice(cluster.tasks)): 3,
    }
    for step in rng.choices(list(steps), list(steps.values()), k=1_000):
        partition, coordinator = rng.choice(PARTITIONS), rng.choice(cluster.coordinators)
        step()
    cluster.settle(cluster.start(9))
    assert not cluster.lost
    assert not any(coordinator.routes for coordinator in cluster.coordinators)
