"""`$SYS/brokers`."""

import asyncio

import pytest

from coordinator.monitoring.node_list import NodeList
from coordinator.services import Services
from sluicemq.contracts.link.port import Result
from tests.links import FakeLink
from tests.live.peers import eventually


@pytest.mark.parametrize(("live_nodes", "expected"), [(None, b"gw1"), ({"gw2"}, b"gw1,gw2")])
async def test_the_node_list_is_published_at_startup_and_when_edges_join(live_nodes, expected):
    services, published = Services(), []
    NodeList("gw1", 60.0, services, lambda: live_nodes, published.append).start()
    first = published.pop()
    assert (first.topic, first.payload, first.retain) == ("$SYS/brokers", expected, True)
    first.settle(Result())
    for node in ("edge2", "edge1"):
        FakeLink(services, node=node)
    await eventually(lambda: published, "the list")
    assert [message.payload for message in published] == [b"edge1,edge2," + expected]


async def test_an_interval_of_zero_disables_it():
    services, published = Services(), []
    NodeList("gw1", 0, services, lambda: None, published.append).start()
    FakeLink(services)
    await asyncio.sleep(0.02)
    assert published == []
