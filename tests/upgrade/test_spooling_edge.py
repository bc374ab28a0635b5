"""I33: an edge with a spool acknowledges throughout an upgrade of its cluster, and loses nothing."""

import asyncio
from contextlib import AsyncExitStack, ExitStack
from dataclasses import replace

import pytest

from admin.stack.embedded import StackOptions
from admin.stack.gateway import ROUTED, SECONDS_TO_START, MqttAddress, gateway_part
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Supervisor
from tests.live.peers import eventually
from tests.stacks import disposable_stack
from tests.upgrade.clients import publish, session, visit
from tests.upgrade.release import LATEST, Release

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

TOPIC = "site"


class Sensor:
    """Publishes ten times a second at QoS 2, over a single connection."""

    def __init__(self, edge):
        self.acknowledged = []
        self._is_stopping = False
        self._task = asyncio.create_task(self._publish(edge))

    async def _publish(self, edge):
        async with visit(edge) as client:
            while not self._is_stopping:
                payload = str(len(self.acknowledged))
                await publish(client, TOPIC, [payload])
                self.acknowledged.append(payload)
                await asyncio.sleep(0.1)

    async def goes_on(self):
        count = len(self.acknowledged) + 20
        await eventually(lambda: self._task.done() or len(self.acknowledged) >= count, "acknowledgements")
        assert not self._task.done(), self._task.exception()

    async def stop(self):
        self._is_stopping = True
        await self._task


async def test_nothing_is_lost(tmp_path):
    release, data = Release(LATEST), tmp_path / "data"
    kafka_port, edge_port = free_ports(2)
    options = {"gateways": 1, "partitions": 1, "kafka_port": kafka_port}
    edge = MqttAddress("edge1", LOOPBACK, edge_port)
    part = gateway_part(edge, f"{LOOPBACK}:{kafka_port}", role="edge")
    part = replace(part, command=[*part.command, "--spool", str(tmp_path / "spool")])

    async with AsyncExitStack() as running:
        site = running.enter_context(Supervisor(tmp_path / "site"))
        old_cluster = running.enter_context(ExitStack())
        old = old_cluster.enter_context(release.stack(data, **options))
        site.start(replace(release.part(part), name="old"))
        site.wait_for("old", ROUTED, SECONDS_TO_START)
        async with session(old.mqtt[0], "backend") as backend:
            await backend.subscribe(TOPIC)
            await backend.leave()
        local = await running.enter_async_context(session(edge, "local"))  # It acknowledges nothing yet.
        await local.subscribe(TOPIC)
        sensor = Sensor(edge)
        await sensor.goes_on()

        await asyncio.to_thread(old_cluster.close)
        await sensor.goes_on()
        upgraded = disposable_stack(StackOptions(data, **options))
        stack = await asyncio.to_thread(running.enter_context, upgraded)
        await sensor.goes_on()

        await sensor.stop()
        assert site.restarts("old") == 0
        site.stop_part("old")
        site.start(part)
        site.wait_for(part.name, ROUTED, SECONDS_TO_START)
        async with visit(edge) as publisher:
            await publish(publisher, TOPIC, ["new"])
        everything = [*sensor.acknowledged, "new"]
        for address, client_id in ((stack.mqtt[0], "backend"), (edge, "local")):
            async with session(address, client_id) as client:
                assert await client.take(len(everything)) == everything, client_id
        assert [name for name in stack.supervisor.names if stack.restarts(name)] == []
