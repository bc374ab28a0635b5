"""An edge's probe requests are coalesced, and none is lost."""

import asyncio
from types import SimpleNamespace

from confluent_kafka import KafkaError

from coordinator.publishing.edge_probes import EdgeProbes
from coordinator.services import Services
from edge.gateway.publish.pipeline import Probes
from sluicemq.contracts.link.publishing import AwaitRouter
from tests.edge.gateway.publish.harness import FakeKafka
from tests.links import FakeLink
from tests.live.peers import eventually


class Coordinator:
    def __init__(self):
        self.topics, self.partitions = SimpleNamespace(publishes="all"), {"all": 2}
        self.publish_appender, self.services = FakeKafka(), Services()
        self.probes = EdgeProbes(self)

    async def acknowledge(self, error=None):
        kafka = self.publish_appender
        await eventually(lambda: kafka.appended, "a probe")
        assert [dict(headers)["node"] for _, headers, _ in kafka.appended] == [b"edge1"] * 2
        kafka.acknowledge(0, error)
        kafka.acknowledge(1)
        kafka.appended.clear()
        await asyncio.sleep(0)


async def test_requests_during_a_probe_share_the_next():
    coordinator = Coordinator()
    link = FakeLink(coordinator.services, node="edge1")
    probes = Probes(link)
    for _ in range(100):
        probes.request()
    await coordinator.acknowledge()
    await coordinator.acknowledge()
    assert [partition for _, partition, _ in coordinator.publish_appender.places] == [0, 1, 0, 1]
    assert not link.unanswered


async def test_a_request_survives_a_coordinator_change_and_a_rejection():
    link, successor = FakeLink(Coordinator().services, node="edge1"), Coordinator()
    Probes(link).request()
    link.change_coordinator(successor.services)
    await successor.acknowledge(KafkaError(KafkaError.NOT_ENOUGH_REPLICAS))
    assert link.unanswered
    await successor.acknowledge()
    assert not link.unanswered


async def test_early_and_late_edges_learn_that_the_router_runs():
    coordinator, answers = Coordinator(), []
    FakeLink(coordinator.services, node="early").ask(AwaitRouter(), answers.append)
    await asyncio.sleep(0)
    assert not answers
    coordinator.probes.router_answered()
    FakeLink(coordinator.services, node="late").ask(AwaitRouter(), answers.append)
    await asyncio.sleep(0)
    assert len(answers) == 2
