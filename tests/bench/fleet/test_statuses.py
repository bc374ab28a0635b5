"""Wrong statuses and false wills are noticed, when a second client forges them on Mosquitto."""

import asyncio
from contextlib import closing

import pytest

from bench.brokers import mosquitto
from bench.fleet.devices import Fleet
from bench.fleet.links import HOST, Listeners
from bench.fleet.retrying import Retries
from bench.fleet.statuses import StatusWatcher, wrong_statuses
from bench.fleet.waiting import until
from bench.load import packets
from tests.chaos.fleet_storm import Storm, run_storm

pytestmark = pytest.mark.integration


@pytest.fixture
def listeners(tmp_path):
    with mosquitto(tmp_path) as broker:
        if broker is None:
            pytest.skip("Mosquitto is not installed")
        yield Listeners(broker.ports)


async def test_only_the_will_of_an_open_connection_is_false_but_any_makes_the_status_wrong(listeners):
    with closing(Fleet("f", 3, listeners, Retries())) as fleet:
        watcher = StatusWatcher(fleet, "watcher")
        watcher.start()
        fleet.arrive_within(0)
        assert await until(lambda: len(watcher.online) == len(fleet.present) == 3, 30)
        assert await wrong_statuses(fleet, 30) == 0

        _, writer = await asyncio.open_connection(HOST, listeners.ports[0])
        writer.write(packets.connect("other", 0, clean=True))
        writer.write(packets.publish("f/0/status", b"offline 0", 1, retain=True))
        writer.write(packets.publish("f/1/status", fleet.devices[1].will, 2, retain=True))
        assert await until(lambda: watcher.online == {2}, 30)
        assert watcher.false_wills == ["f-1"]
        assert await wrong_statuses(fleet, 2) == 2
        writer.close()
        watcher.stop()


async def test_a_storm_finds_no_fault_with_mosquitto(listeners):
    outcome = await run_storm(listeners, Storm("storm", 50, limit=30))
    assert outcome.violations == []
    assert outcome.bystander.messages
