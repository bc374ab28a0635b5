"""Clean sessions share a bound, in which a broadcast counts once."""

import asyncio

from edge.gateway.delivery.clean_queues import CleanQueues
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.states import State
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.delivery.devices.client import FakeConnection


class Clean(FakeConnection):
    is_persistent = False


async def test_only_the_clients_that_hold_the_most_are_disconnected():
    clients, counters = [Clean(str(number)) for number in range(50)], Counters()
    queues = CleanQueues(1_000_000, clients, counters)

    async def deliver(count, receivers):
        for _ in range(count):
            queues.count(message := OutgoingMessage("a", bytes(130_000)))
            for client in receivers:
                client.core.deliver(message, 1)
        await asyncio.sleep(0)
        return [client.client_id for client in clients if client.core.state is State.CLOSED]

    assert await deliver(3, clients) == []
    assert await deliver(3, clients[:1]) == []
    assert await deliver(2, clients[1:2]) == ["0"]
    assert counters.disconnected_slow == 1
