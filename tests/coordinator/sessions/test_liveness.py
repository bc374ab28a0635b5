"""Leases as a sign of life (I8), and the fencing of edges that do not release a connection (I14)."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordinator import leases
from coordinator.errors import DuplicateNodeError
from coordinator.sessions import fences, liveness
from coordinator.sessions.node_id import check_not_leased
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.envelope import read_envelope
from sluicemq.contracts.link.leases import EdgeRecord, Fence, encode_edge
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import Batch
from tests.coordinator.sessions.test_membership import ME, OTHER, group

EDGE = ("edge1", "e")


class Cluster:
    """Real `Leases` and `Liveness` on a fake log, group and clock."""

    def __init__(self, monkeypatch):
        self.now, self.read, self.hidden, self.members = 100.0, 0, 0, [ME]
        for module in (leases, liveness):
            monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: self.now))
        monkeypatch.setattr(leases, "_CATCH_UP", 0)
        monkeypatch.setattr(leases.Offsets, "ends", lambda *_: {0: self.read + self.hidden})
        self.leases = leases.Leases(Mock(kafka="unused"), "edges", 1)
        self.liveness = liveness.Liveness(
            Mock(describe=lambda: group(*self.members), round_trip=RoundTrip(10)), self.leases, ME
        )
        self.liveness.watch(frozenset([EDGE]))

    def lease(self, boot="e", lease_ms=60_000, **fields):
        self.write(encode_edge(EdgeRecord(boot, lease_ms, **fields)))

    def write(self, value):
        record = Message(topic="edges", partition=0, offset=self.read, key=b"edge1", value=value)
        self.read, self.hidden = self.read + 2, 0  # with the commit marker
        self.leases._take(Batch([record], {("edges", 0): self.read}))

    def lost(self):
        self.liveness.check()
        self.now += 100
        self.liveness.check()
        return self.liveness.take_lost()


@pytest.fixture
def fake(monkeypatch):
    return Cluster(monkeypatch)


@pytest.mark.parametrize("end", [{"lease_ms": 0}, {"boot": "restarted"}])
def test_an_edge_is_lost_only_when_its_lease_ends(fake, end):
    fake.lease()
    fake.write(b"not JSON")
    assert fake.lost() == set()
    assert (fake.liveness.members, fake.liveness.live_nodes) == ({"gw1"}, {"gw1", "edge1"})
    fake.lease(**end)
    assert fake.lost() == {EDGE}


def test_an_open_transaction_loses_no_edge_and_hides_no_lost_gateway(fake):
    fake.hidden, fake.members = 2, [ME, OTHER]
    fake.liveness.watch(frozenset([EDGE, OTHER]))
    assert fake.lost() == set()
    fake.members = [ME]
    assert fake.lost() == {OTHER}
    fake.lease()
    assert fake.lost() == {OTHER}


def test_an_edge_is_responsive_from_its_lease_until_it_stalls(fake):
    nodes = {"gw1", "edge1"}
    fake.liveness.check()
    fake.lease()
    assert fake.liveness.responsive(nodes) == nodes
    fake.now += 21
    fake.lease(fenced={"c"})  # not written by the edge
    assert fake.liveness.responsive(nodes) == {"gw1"}
    fake.lease(sequence=1)
    assert fake.liveness.responsive(nodes) == nodes


async def test_a_leased_node_id_is_rejected(fake):
    fake.lease()
    await check_not_leased(fake.leases, "gw1")
    with pytest.raises(DuplicateNodeError, match="edge1 is leased"):
        await check_not_leased(fake.leases, "edge1")


def test_only_overdue_connections_of_edges_are_fenced(fake, monkeypatch):
    produce, topics = Mock(side_effect=[BufferError, None]), KafkaTopics()
    monkeypatch.setattr(fences, "new_best_effort_producer", lambda *_: Mock(produce=produce))
    fake.lease()
    fencing = fences.Fences("unused", topics, fake.leases)
    contested = {f"at-{node}": Mock(node=node, boot=boot, connection="c") for node, boot in (EDGE, OTHER)}
    for now, attempts in ((0, 0), (1.9, 0), (2, 1), (6.9, 1), (7, 2)):
        fencing.update(contested, now)
        assert produce.call_count == attempts
    topic, value, *_ = produce.call_args.args
    assert (topic, messages.decode(Fence, value)) == (topics.uplink("edge1"), Fence("at-edge1", "c"))
    assert read_envelope(produce.call_args.kwargs["headers"]).boot == "e"
    fencing.update({}, 8)
    fencing.update(contested, 60)  # a later takeover has its own timeout
    assert produce.call_count == 2


@pytest.mark.parametrize(("first", "later", "is_fenced"), [(9.0, 0.0, True), (0.0, 1.0, False)])
def test_the_wait_for_a_release_follows_the_round_trip(fake, monkeypatch, first, later, is_fenced):
    producer, trip = Mock(), RoundTrip(10)
    monkeypatch.setattr(fences, "new_best_effort_producer", lambda *_: producer)
    monkeypatch.setattr(fences, "round_trip", lambda _: trip)
    fake.lease()
    fencing = fences.Fences("unused", KafkaTopics(), fake.leases)
    for now, seconds in ((0, first), (2, later)):
        for _ in range(5):
            trip.observe(seconds)
        fencing.update({"client": Mock(node="edge1", boot="e", connection="c")}, now)
    assert producer.produce.called == is_fenced
