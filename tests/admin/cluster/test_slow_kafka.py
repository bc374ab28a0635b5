"""What operators see and can do while Kafka's round trip is 2.1 s."""

import asyncio
import time

import pytest

from admin.clients.administered import open_clients
from admin.clients.follower import UNREACHABLE, UP
from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.cluster.nodes import nodes_of
from bench.relay import KafkaRelay
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.telemetry.health import Health
from tests.live.peers import Peer, eventually, within

pytestmark = [pytest.mark.system, pytest.mark.timeout(400)]

ROUND_TRIP = 2.1


@pytest.mark.long
async def test_the_administration_starts_and_works(cluster, start):
    _, address = await start("gw1")
    peer = await Peer.connect(address, client_id="unwanted")
    stayer = await Peer.connect(address)

    def observe(kafka):
        with open_cluster(ClusterSettings(kafka, cluster.topics.prefix)) as observed:
            found = observed.overview()
            assert (found.nodes.living, found.sessions.total) in ((1, 1), (1, 2)), found.warnings
            places = {(topic.name, 0) for topic in cluster.topics.shared()}
            assert observed.kafka.bounds(places).keys() == places
            observed.forget_node("retired")

    def command(clients):
        follower, states = clients.view.follower, set()
        follower.wait_for(lambda: states.add(follower.status().state) or UP in states, 120)
        assert UP in states
        assert UNREACHABLE not in states
        clients.disconnect("unwanted")

    with KafkaRelay(cluster.kafka, ROUND_TRIP) as relay:
        clients = open_clients(relay.bootstrap, cluster.topics.prefix, None)
        results = await asyncio.gather(
            asyncio.to_thread(observe, ",".join([relay.bootstrap] * 3)),
            asyncio.to_thread(command, clients),
            asyncio.to_thread(clients.publisher.publish, PublishRecord("t", b"")),
            return_exceptions=True,
        )
        relay.round_trip = 0
        await asyncio.to_thread(clients.close)
    if errors := [result for result in results if isinstance(result, Exception)]:
        raise ExceptionGroup("The administration failed", errors)
    await within(peer.client.ended)
    await within(stayer.client.ping())


@pytest.mark.long
async def test_nodes_report_the_round_trip_and_stay_ready(cluster, start):
    with (
        KafkaRelay(cluster.kafka) as relay,
        open_cluster(ClusterSettings(cluster.kafka, cluster.topics.prefix)) as observed,
    ):
        coordinator, _ = await start("co1", role="coordinator", kafka=relay.bootstrap)
        edge, _ = await start("edge1", role="edge", kafka=relay.bootstrap)
        indicators = [coordinator.indicators, edge.edge.indicators]
        checks = [Health.of(indicator.components) for indicator in indicators]

        async def failures():
            return [found for check in checks if (found := await asyncio.to_thread(check.failures))]

        def warnings():
            return [text for text in observed.overview().warnings if text.startswith("Kafka is slow")]

        async with asyncio.timeout(60):
            while await failures():  # noqa: ASYNC110 - checks have no event
                await asyncio.sleep(0.2)
        relay.round_trip, until = ROUND_TRIP, time.monotonic() + 120
        try:
            while "co1, edge1" not in "".join(await asyncio.to_thread(warnings)):
                assert not await failures()
                assert time.monotonic() < until
                await asyncio.sleep(0.5)
            assert all(indicator.gauges["kafka_round_trip_seconds"]() >= 0.5 for indicator in indicators)
            assert [node.state for node in nodes_of(observed.states.view)] == ["living"] * 2
        finally:
            relay.round_trip = 0
        await eventually(lambda: not warnings(), "the warning's end", 120)
        await edge.stop()
        await coordinator.stop()
