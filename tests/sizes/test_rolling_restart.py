"""Connected clients miss nothing while other nodes restart, although the store has trimmed their queues (I6)."""

import asyncio
from contextlib import closing

import pytest
import uvloop

from admin.stack.embedded import StackOptions, embedded_stack
from bench.fleet.waiting import until
from edge.mqtt.packets import Subscription
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.stores import open_store
from tests.sizes.load import PATIENCE, connect, for_each

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

QUEUED, ALL = 9_000, 18_000
"""The default limit of a queue lies between them."""
BACKENDS = 6


class Backend:
    def __init__(self, address, number):
        self.address, self.name = address, f"backend-{address.node}-{number}"
        self.numbers, self.client = [], None

    async def connect(self):
        self.client = await connect(self.address, self.name, self._take, expiry=3_600)

    async def return_and_pause(self):
        await self.connect()
        assert await until(lambda: self.numbers, PATIENCE)
        self.client.pause_reading()

    def _take(self, message):
        self.numbers.append(int(message.payload))

    async def read_all(self):
        self.client.resume_reading()
        await until(lambda: ALL - 1 in self.numbers[-1:] or self.client.ended.done(), PATIENCE)
        self.client.drop()
        assert len(self.numbers) == ALL
        assert self.numbers == list(range(ALL))


async def publish_and_store(stack, numbers):
    """Returns once the sink has stored or trimmed every copy."""
    routed = asyncio.Event()
    publisher = await connect(stack.mqtt[0], "publisher", lambda _: routed.set(), expiry=1)
    await publisher.subscribe(Subscription("routed", 1))
    await for_each(numbers, lambda number: publisher.publish("readings", b"%d" % number, 1))
    await publisher.publish("routed", b"", 1)
    await routed.wait()
    await publisher.disconnect()
    with closing(open_store(stack.store)) as store:
        for partition, end in Offsets(stack.kafka).ends(stack.topics.persisted).items():
            # The last offset may be a transaction's marker.
            while getattr(store.partition_position(partition), "next_offset", 0) < end - 1:  # noqa: ASYNC110
                await asyncio.sleep(0.5)


async def restart_beside_busy_backends(stack):
    gw1, gw2, edge = stack.mqtt
    on_gateway, on_edge = ([Backend(node, number) for number in range(BACKENDS)] for node in (gw1, edge))
    backends = on_gateway + on_edge
    for backend in backends:
        await backend.connect()
        await backend.client.subscribe(Subscription("readings", 1))
        await backend.client.disconnect()
    await publish_and_store(stack, range(QUEUED))
    await for_each(backends, Backend.return_and_pause)
    await publish_and_store(stack, range(QUEUED, ALL))
    assert max(len(backend.numbers) for backend in backends) < QUEUED
    for restarted, readers in ((gw2, on_gateway), (gw1, on_edge)):
        await asyncio.to_thread(stack.wait_restarted, restarted.node, stack.terminate(restarted.node))
        await for_each(readers, Backend.read_all)


@pytest.mark.parametrize("store", [None, "sqlite:///{}/store.db"], ids=["redis", "sql"])
def test_busy_backends_miss_nothing(tmp_path, store):
    url = store and store.format(tmp_path)
    with embedded_stack(StackOptions(tmp_path / "data", edges=1, default_partitions=1, store=url)) as stack:
        uvloop.run(restart_beside_busy_backends(stack))
