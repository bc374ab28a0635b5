"""A node collects cycles rarely, so the messages of an ended connection must be freed without that (I24)."""

import gc
import weakref
from random import Random

import pytest

from tests.edge.gateway.simulation.cluster import Cluster
from tests.edge.gateway.simulation.test_subscription_changes import (
    CLIENTS,
    CONFIG,
    connect,
    settle,
    simulated,
)


@pytest.mark.parametrize("name", CLIENTS)
@simulated
async def test_unacknowledged_messages_are_freed_with_their_connection(name):
    cluster = Cluster(chance := Random(0), CONFIG)
    client = connect(name, cluster, chance, 1)
    await settle()
    client.change("c", 1, 0)
    await settle()
    client._read = lambda *_: None
    cluster.publish("c", 1)
    await settle()
    [message] = [
        weakref.ref(packet.message) for packet in client._connection.core.session.outbound.unfinished()
    ]
    gc.disable()
    try:
        client.leave()
        await settle()
        assert message() is None
    finally:
        gc.enable()
