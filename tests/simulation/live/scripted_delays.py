"""Scripts for the simulation alone, in which one request or component is late. Time is virtual."""

import asyncio
import time
from concurrent.futures import Future

import pytest
from confluent_kafka import KafkaError

from admin.stack.embedded import StackOptions
from coordinator.intake.hooked import HookedSource
from edge.client import ConnectionLostError
from edge.mqtt.properties import Properties
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io.clients import new_producer
from tests.chaos.plan import MOVED
from tests.live.peers import Peer, eventually, peer
from tests.simulation.cluster import KAFKA
from tests.simulation.growing import try_to_grow
from tests.simulation.hooks import MOVE, hooks_file
from tests.simulation.kafka.admin import AdminClient
from tests.simulation.kafka.client import failure
from tests.stacks import disposable_stack

KEPT = {"clean_start": False, "properties": Properties(session_expiry_interval=3_600)}
IN_TRANSIT = 3.0


@pytest.fixture
def stack(tmp_path):
    settings = {"SLUICEMQ_APPLICATION_CLIENTS": "app.*", "SLUICEMQ_APP_REMOVAL_DELAY_SEC": "1"}
    options = StackOptions(tmp_path, gateways=2, batch_seconds=5, gateway_settings=settings)
    with disposable_stack(options) as stack:
        yield stack


async def admitted(address, client_id):
    while True:
        try:
            return await Peer.connect(address, client_id=client_id, **KEPT)
        except ConnectionLostError:
            await asyncio.sleep(5)


@pytest.mark.parametrize("restarts", [False, True], ids=["same owner", "new owner"])
async def test_a_late_deletion_spares_the_queue_of_an_application_that_has_returned(
    stack, monkeypatch, restarts
):
    gw1, gw2 = stack.mqtt
    late = []

    def time_out(_admin, topics, **_options):
        monkeypatch.undo()
        late.append(topics)
        unanswered = Future()
        unanswered.set_exception(failure(KafkaError._TIMED_OUT))
        return dict.fromkeys(topics, unanswered)

    monkeypatch.setattr(AdminClient, "delete_topics", time_out)
    async with peer(gw1, client_id="app1", properties=Properties(session_expiry_interval=1)):
        pass
    await eventually(lambda: late, "the owner deletes the topic", 120)
    for node in ("gw1", "gw2") if restarts else ():
        await asyncio.to_thread(stack.wait_restarted, node, stack.kill(node))

    returned = await asyncio.wait_for(admitted(gw1, "app1"), 120)
    await returned.subscribe("jobs", qos=1)
    await returned.client.disconnect()
    async with peer(gw2) as publisher:
        await publisher.publish("jobs", "queued")
    await asyncio.sleep(IN_TRANSIT)
    AdminClient({}).delete_topics(late[0])
    await asyncio.sleep(IN_TRANSIT)
    async with peer(gw1, client_id="app1", **KEPT) as resumed:
        assert await resumed.payloads() == ["queued"]


@pytest.fixture
def hooked(tmp_path):
    """A stack whose transformation removes `MOVED` from topics."""
    (file := tmp_path / "hooks.toml").write_text(hooks_file(MOVE))
    options = StackOptions(tmp_path, gateways=1, partitions=1, router_options=("--hooks", str(file)))
    with disposable_stack(options) as stack:
        yield stack


async def test_what_hooks_have_moved_keeps_its_order_when_partitions_are_added(hooked, monkeypatch):
    [gateway], cluster = hooked.mqtt, hooked.supervisor.cluster
    node, router = cluster.components["gw1"], cluster.components["router"]
    topics = [f"t{number}" for number in range(12)]

    async def publish(payload):
        async with peer(gateway) as publisher:
            for topic in topics:
                await publisher.publish(MOVED + topic, payload)

    def start_late(source, *arguments):
        """In the one partition that has the old messages."""
        start(source, *arguments)
        source.paused_until = time.monotonic() + 30 * (source.partition == partition_of(b"0", 4))

    async with peer(gateway, client_id="watcher", **KEPT) as watcher:
        await watcher.subscribe("+", qos=1)
    router.process.freeze()
    await publish("old")
    node.restart_seconds = router.restart_seconds = None
    node.process.kill()
    router.process.resume()
    await asyncio.sleep(20)
    await asyncio.to_thread(router.process.router.store_position)
    router.process.kill()
    assert await asyncio.to_thread(try_to_grow, KAFKA, cluster.topics, 4)

    start = HookedSource.__init__
    monkeypatch.setattr(HookedSource, "__init__", start_late)
    for component in (router, node):
        cluster.launch(component.name)
        await asyncio.to_thread(cluster.wait_ready, component.name)
    await publish("new")
    async with peer(gateway, client_id="watcher", **KEPT) as watcher:
        came = await watcher.take(2 * len(topics))
    for topic in topics:
        assert [message.payload for message in came if message.topic == topic] == [b"old", b"new"]


@pytest.mark.parametrize("restarts", [False, True], ids=["same coordinator", "new coordinator"])
async def test_a_subscriber_waits_for_an_acknowledged_value_however_long_the_router_stands(hooked, restarts):
    [gateway], router = hooked.mqtt, hooked.supervisor.cluster.components["router"].process
    async with peer(gateway) as publisher:
        await publisher.publish("door", "locked", retain=True)
        await asyncio.sleep(IN_TRANSIT)
        router.freeze()
        await publisher.publish("door", "open", retain=True)
    await asyncio.sleep(40)
    if restarts:
        hooked.kill("gw1")
        await asyncio.sleep(20)
    asyncio.get_running_loop().call_later(40, router.resume)
    async with peer(gateway, keep_alive=0) as subscriber:
        await subscriber.subscribe("door")
        assert await subscriber.payloads() == ["open"]


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_late_message_yields_to_a_value_that_is_still_in_the_hooks(hooked, is_deleted):
    [gateway], cluster = hooked.mqtt, hooked.supervisor.cluster
    router, newest = cluster.components["router"].process, "" if is_deleted else "locked"
    async with peer(gateway) as publisher, peer(gateway) as watcher:
        await publisher.publish("door", "open", retain=True)
        await watcher.subscribe("door", qos=1)
        assert await watcher.payloads() == ["open"]
        router.freeze()
        await asyncio.sleep(2 * IN_TRANSIT)
        for payload in ["locked", ""][: 1 + is_deleted]:
            await publisher.publish("door", payload, retain=True)
        producer, headers = new_producer(KAFKA), [("qos", b"1"), ("retain", b"1")]
        producer.produce(
            cluster.topics.inbox, b"unlocked", b"door", timestamp=epoch_ms() - 3_000, headers=headers
        )
        await asyncio.to_thread(producer.flush, IN_TRANSIT)
        await asyncio.sleep(IN_TRANSIT)
        router.resume()
        await asyncio.sleep(IN_TRANSIT)
        assert (await watcher.payloads(3 + is_deleted))[-2:] == ["unlocked", newest]
        await publisher.subscribe("door", qos=1)
        await asyncio.sleep(IN_TRANSIT)
        assert [message.payload for message in publisher.inbox] == ([] if is_deleted else [b"locked"])
