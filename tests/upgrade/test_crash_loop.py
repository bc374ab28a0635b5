"""A router that release 0.4.0 has left without memory at every start recovers by upgrading."""

import asyncio

import pytest

from admin.stack.embedded import StackOptions, embedded_stack
from tests.live.device import device, publish_all
from tests.live.peers import peer
from tests.upgrade.release import Release

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

DEVICES = [f"device{number}" for number in range(700)]
IMAGE = "x" * (1_000 << 10)
AT_ONCE = 20


async def for_each_device(gateway, act):
    async def visit(name):
        async with device(gateway, name) as client:
            await act(client)
            await client.leave()

    for start in range(0, len(DEVICES), AT_ONCE):
        await asyncio.gather(*map(visit, DEVICES[start : start + AT_ONCE]))


async def receive_image(client):
    assert await client.take(2) == [IMAGE, "next"]


async def test_the_message_is_delivered_after_the_upgrade(tmp_path):
    data, store = tmp_path / "data", f"sqlite:///{tmp_path}/store.db"
    with Release("61346aa5").stack(data, gateways=1, store=store) as old:
        await for_each_device(old.mqtt[0], lambda client: client.subscribe("firmware", 1))
        async with peer(old.mqtt[0]) as publisher:
            await publish_all(publisher, "firmware", [IMAGE, "next"])
        # Spark says this at each start.
        while (data / "logs" / "router.log").read_text().count("SparkContext: Running") < 3:  # noqa: ASYNC110
            await asyncio.sleep(0.5)

    with embedded_stack(StackOptions(data, gateways=1, store=store)) as stack:
        await for_each_device(stack.mqtt[0], receive_image)
        assert [part for part in stack.supervisor.names if stack.restarts(part)] == []
