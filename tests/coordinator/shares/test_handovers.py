"""Seeded orders of stalls, late and failed writes, crashes and moves of a partition, while members come and go."""

from collections import Counter

import pytest

from contracts import shared_record
from contracts.routed_record import decode_route
from contracts.subscription_record import DEVICE_KIND, NODE_KIND, SubscriptionRecord
from edge.gateway.delivery.fanout import ShareRepeats
from tests.coordinator.shares.simulation import TOPICS, World

GROUPS = ["$share/g/t", "$share/h/t"]
KINDS = {"stays": DEVICE_KIND, "persistent": DEVICE_KIND, "clean": NODE_KIND}


class Handovers(World):
    def __init__(self, seed, has_faults):
        super().__init__(seed, has_faults)
        self.steps |= {self.publish: 4, self.replay: 1, self.change_member: 1}
        self.qos_weights = [2, 8, self.random.choice([0, 0.3, 3])]
        self.connect()

    def connect(self):
        for group in GROUPS:
            self.join("stays", group, online=True)

    def join(self, name, group, online):
        node, share = self.random.choice("nm"), group.split("/")[1]
        self.set_member(
            name, group, SubscriptionRecord(name, "t", node, 2, share, kind=KINDS[name], online=online)
        )

    def publish(self):
        for qos in self.random.choices(range(3), self.qos_weights, k=self.random.randrange(6)):
            self.route(self.random.choice(GROUPS), qos)

    def replay(self):
        for payload, (group, qos) in list(self.published.items())[-3:]:
            self.route(group, qos, int(payload))

    def change_member(self):
        name, group = self.random.choice(list(KINDS)), self.random.choice(GROUPS)
        if name != "stays" and self.random.random() < 0.5:
            self.set_member(name, group, None)
        else:
            self.join(name, group, online=name == "clean" or self.random.random() < 0.5)

    def settle(self):
        self.has_faults, self.steps, worker = False, {}, self.dispatchers.assigned
        self.connect()
        for _ in range(len(self.logs[TOPICS.shares]) + 10):
            self.now += 0.5
            self.arrive_late()
            worker.step()
        assert self.dispatchers.committed == len(self.logs[TOPICS.shares])

    def delivered(self):
        """What the members' queues have, and what their nodes do not drop as repeats."""
        payloads = Counter(one.value for name in KINDS for one in self.queue(name))
        for node in "nm":
            repeats = ShareRepeats()
            for record in self.logs[TOPICS.share_downlink(node)]:
                route = decode_route(record.headers())
                payloads[record.value()] += not repeats.is_repeat(route.partition, route.offset)
        return payloads


@pytest.mark.parametrize("seed", range(40))
def test_nothing_is_lost_and_only_a_fault_repeats_below_qos_2(seed, monkeypatch):
    if seed % 3 == 0:
        monkeypatch.setattr(shared_record, "RESERVED", 12)
        monkeypatch.setattr("coordinator.shares.dispatch.PORTION", 3)
    has_faults = seed % 5 > 0
    world = Handovers(seed, has_faults)
    world.run(200)
    world.settle()
    delivered, published = world.delivered(), world.published.items()
    assert [payload for payload, (_, qos) in published if qos and not delivered[payload]] == []
    assert [one for one, (_, qos) in published if delivered[one] > 1 and (qos == 2 or not has_faults)] == []
    if not has_faults:  # a commit whose answer is lost counts nothing
        assert sum(not delivered[one] for one, _ in published) == world.context.counters.shared_dropped
