"""What an operator sees of an edge and a standalone coordinator."""

import asyncio
from itertools import islice

import pytest

from admin.cluster.cluster import ClusterSettings, open_cluster
from admin.cluster.nodes import nodes_of
from admin.traces import Trace
from sluicemq.telemetry.node.collector import GAUGES
from tests.edge.gateway.link.test_on_kafka import published
from tests.live.peers import Peer, eventually

pytestmark = [pytest.mark.system, pytest.mark.simulated]


async def test_status_trace_and_system_topics(cluster, start):
    trace = Trace(cluster.kafka, cluster.topics, None, "traced")
    trace.begin(60)
    try:
        coordinator, _ = await start("co1", role="coordinator")
        remote, address = await start("edge1", role="edge")
        peer = await Peer.connect(address)
        await peer.publish("traced", b"", 1)
        received, appended = await asyncio.to_thread(list, islice(filter(None, trace.steps()), 2))
    finally:
        trace.end()
    assert (received["step"], appended["step"], appended["uplink"]) == ("received", "appended", True)

    gauges = {name: read() for name, read in (coordinator.indicators | remote.edge.indicators).gauges.items()}
    assert (gauges["connections"], gauges["remote_edges"]) == (1, 1)
    of_a_spool = {name for name in GAUGES if name.startswith(("spool_", "link_"))}
    assert gauges.keys() == GAUGES.keys() - of_a_spool - {"event_loop_delay_seconds"}

    await remote.stop()
    with open_cluster(ClusterSettings(cluster.kafka, cluster.topics.prefix)) as observed:
        await eventually(lambda: observed.overview().nodes.stopped == ["edge1"], "the final status record")
        nodes = nodes_of(observed.states.view)
    assert [(node.role, node.coordinator, list(node.listeners)) for node in nodes] == [
        ("coordinator", None, []),
        ("edge", "co1", ["tcp"]),
    ]
    assert (nodes[1].counters["publishes"], nodes[1].counters["takeovers"]) == (1, 0)
    for node in nodes:
        assert node.role in await published(cluster, f"$SYS/brokers/{node.node}/role")
    assert "co1,edge1" in await published(cluster, "$SYS/brokers")
    assert coordinator.counters.intake_rejected_records == 0
