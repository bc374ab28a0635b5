"""The newest retained value wins, in the store and at each subscriber, whatever is late or fails (I9).

These scripts delay and cut the nodes' links to Kafka, so they are for the simulation alone.
"""

import asyncio
import signal
import threading
import time
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from admin.stack.embedded import StackOptions
from edge.mqtt.packets import PubAck, SubAck, Subscribe, Subscription, Will
from edge.mqtt.properties import Properties
from sluicemq.contracts import deletion_times, retained_view
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.retained_record import Acceptance
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.tail import LogTail
from tests.live.peers import Peer
from tests.live.raw import raw_connection
from tests.simulation.cluster import Layout
from tests.simulation.kafka.broker import broker
from tests.simulation.live import stack as stacks
from tests.simulation.live.scripted import IN_TRANSIT, PERSISTENT, V5, SlowClient

TOPICS = KafkaTopics()
QUOTA_BYTES = 100_000
OLD, NEW, OTHER = 1, 2, 3


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    folder = tmp_path_factory.mktemp("values")
    layout = Layout(
        settings={"retained_max_bytes": QUOTA_BYTES, "application_clients": "app.*"},
        node_settings={"edge1": {"spool": str(folder / "spool")}},
    )
    with (
        patch.object(stacks, "_layout_of", lambda _: layout),
        stacks.simulated_stack(StackOptions(folder)) as stack,
    ):
        yield stack


@pytest.fixture
def at(stack):
    return {address.node: address for address in stack.mqtt}


@pytest.fixture
async def connect():
    peers = []

    async def connect(address, **fields):
        peers.append(await Peer.connect(address, keep_alive=0, **fields))
        return peers[-1]

    yield connect
    for peer in peers:
        peer.client.drop()
        await peer.client.ended


@pytest.fixture
def topic(unique):
    return unique("value")


@pytest.fixture
def stored(at, connect, topic):
    async def stored():
        reader = await connect(at["gw2"])
        await reader.subscribe(topic, qos=1)
        await asyncio.sleep(IN_TRANSIT)
        return [message.payload for message in reader.inbox]

    return stored


@pytest.fixture
def client_id(kind, unique):
    return unique(kind)


@pytest.fixture
def connected(at, client_id):
    @asynccontextmanager
    async def connected(node):
        properties = Properties(receive_maximum=1, session_expiry_interval=3_600)
        fields = {"clean_start": False, "keep_alive": 0, "properties": properties}
        async with raw_connection(at[node], V5, client_id, **fields) as raw:
            yield SlowClient(raw)

    return connected


@asynccontextmanager
async def offline_edge():
    link = broker.links["edge1"]
    link.resets = 1
    await asyncio.sleep(20)
    yield
    link.resets = 0
    link.release()
    await asyncio.sleep(60)


async def lose(stack, node):
    await asyncio.to_thread(stack.wait_restarted, node, stack.kill(node), 60)


@pytest.mark.parametrize(("prefix", "newer"), [("", b"locked"), ("", b""), ("$delayed/1/", b"locked")])
async def test_a_spooled_message_is_delivered_but_replaces_nothing_newer(
    at, connect, stored, topic, prefix, newer
):
    watcher = await connect(at["gw2"])
    await watcher.subscribe(topic, qos=1)
    async with offline_edge():
        await (await connect(at["edge1"])).publish(prefix + topic, "unlocked", retain=True)
        await asyncio.sleep(5)
        await (await connect(at["gw1"])).publish(topic, newer, retain=True)
    assert [message.payload for message in watcher.inbox] == [newer, b"unlocked", newer]
    assert await stored() == ([newer] if newer else [])


async def test_a_spooled_message_replaces_an_older_value(at, connect, stored, topic):
    async with offline_edge():
        await (await connect(at["gw1"])).publish(topic, "unlocked", retain=True)
        await (await connect(at["edge1"])).publish(topic, "locked", retain=True)
    assert await stored() == [b"locked"]


async def test_a_value_from_before_the_upgrade_counts_from_when_it_was_written(at, connect, stored, topic):
    async with offline_edge():
        spooling, moved = await connect(at["edge1"]), await connect(at["gw1"])
        await spooling.publish(topic, "unlocked", retain=True)
        await asyncio.sleep(5)
        with patch.object(Acceptance, "header", ("subscriptions-read", b"")):
            await moved.publish(topic, "locked", retain=True)
    assert await stored() == [b"locked"]


@pytest.mark.parametrize("prefix", ["", "$delayed/1/"])
async def test_a_deletion_outlasts_any_number_of_later_ones_and_costs_no_other_topic(
    at, connect, stored, topic, prefix
):
    records, readers = RangeReader.records, set()

    def slow_records(reader, log, *bounds):
        if log == TOPICS.retained:
            readers.add(threading.current_thread().name.partition("_")[0])
            time.sleep(10)
        return records(reader, log, *bounds)

    with (
        patch.object(retained_view, "_DELETIONS", 1),
        patch.object(deletion_times, "_cells_of", lambda _: [0]),
        patch.object(RangeReader, "records", slow_records),
    ):
        async with offline_edge():
            spooling, moved = await connect(at["edge1"]), await connect(at["gw1"])
            for name in (topic, f"{topic}/kept"):
                await spooling.publish(prefix + name, "unlocked", retain=True)
            await asyncio.sleep(5)
            for name in (topic, f"{topic}/other"):
                await moved.publish(name, retain=True)
            # A view that forgets the deletion only after the late message has come needs no search.
            await asyncio.sleep(IN_TRANSIT)
    assert await stored() == []
    await moved.subscribe(f"{topic}/+", qos=1)
    assert await moved.payloads() == ["unlocked"]
    assert readers == {"value-searches"}


async def test_a_gateway_that_is_still_loading_replaces_nothing_newer(stack, at, connect, stored, topic):
    load, link, is_held = LogTail.load, broker.links["gw1"], True

    async def held_load(tail):
        while is_held and tail._topic == TOPICS.retained:  # noqa: ASYNC110 - it runs in the gateway's loop
            await asyncio.sleep(1)
        await load(tail)

    with patch.object(LogTail, "load", held_load):
        await lose(stack, "gw1")
        stalled, other = await connect(at["gw1"]), await connect(at["gw2"])
        await asyncio.sleep(30)
        link.stalls = 1
        late = [stalled.publish(name, "unlocked", retain=True) for name in (topic, f"{topic}/kept")]
        publishing = asyncio.gather(*late)
        await asyncio.sleep(1.5)
        await other.publish(topic, "locked", retain=True)
        link.stalls = 0
        link.release()
        await publishing
        is_held = False
    assert await stored() == [b"locked"]
    await other.subscribe(f"{topic}/kept", qos=1)
    assert await other.payloads() == ["unlocked"]


async def test_a_will_above_the_quota_deletes_the_outdated_value(at, connect, stored, topic):
    will = Will(topic, bytes(QUOTA_BYTES // 2), 1, retain=True)
    device = await connect(at["gw1"], will=will)
    await device.publish(topic, "online", retain=True)
    await device.publish(f"{topic}/large", bytes(QUOTA_BYTES * 9 // 10), retain=True)
    device.client.drop()
    await asyncio.sleep(IN_TRANSIT)
    await (await connect(at["gw1"])).publish(f"{topic}/large", retain=True)
    assert await stored() == []


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_a_value_that_races_with_a_subscribe_outlasts_the_gateway(stack, at, connect, connected, topic):
    publisher = await connect(at["gw2"])
    await publisher.publish(topic, str(OLD), retain=True)
    async with connected("gw1") as client:
        with patch.dict(broker.links["gw2"].write_delays, {TOPICS.publishes: 1.0}):
            publishing = asyncio.create_task(publisher.publish(topic, str(NEW), retain=True))
            await asyncio.sleep(0.2)
            await client.change((topic, 1))
        await lose(stack, "gw1")
    await publishing
    async with connected("gw2") as client:
        assert (await client.drain())[-1] == (NEW, 1)


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_an_overtaken_copy_does_not_follow_on_the_next_gateway(
    stack, at, connect, connected, topic, kind, client_id
):
    publisher = await connect(at["gw2"])
    await publisher.publish(topic, str(OLD), retain=True)
    await asyncio.sleep(IN_TRANSIT)
    log = TOPICS.persisted if kind == "device" else TOPICS.application(client_id)
    async with connected("gw1") as client:
        with patch.dict(broker.links["gw1"].write_delays, {log: 1.5}):
            client.raw.send(Subscribe(1, (Subscription(topic, 1),)))
            await asyncio.sleep(0.5)
            await publisher.publish(topic, str(NEW), retain=True)
            await publisher.publish(topic, str(OTHER))  # It fills the window, so the copy stays queued.
            await asyncio.sleep(IN_TRANSIT)
        [newer] = [
            packet for packet in (await client.next(), await client.next()) if packet != SubAck(1, (1,))
        ]
        assert int(newer.payload) == NEW
        client.raw.send(PubAck(newer.packet_id))
        await asyncio.sleep(IN_TRANSIT)
        await lose(stack, "gw1")
    async with connected("gw2") as client:
        assert await client.drain() == [(OTHER, 1)]


@pytest.mark.parametrize("kind", PERSISTENT)
async def test_without_a_router_a_suback_waits_only_for_a_value_that_is_not_routed(
    stack, at, connect, connected, topic
):
    publisher = await connect(at["gw2"])
    await publisher.publish(topic, str(OLD), retain=True)
    await asyncio.sleep(Layout.rollover_seconds)
    async with connected("gw1") as client:
        await client.change((topic, 1))
        assert await client.drain() == [(OLD, 1)]
    await asyncio.sleep(3 * Layout.rollover_seconds)
    stack.supervisor.signal("router", signal.SIGSTOP)
    try:
        await lose(stack, "gw1")  # It knows nothing of the router then.
        async with connected("gw1") as client:
            await client.change((topic, 1))
            assert await client.drain() == [(OLD, 1)]
            await publisher.publish(topic, str(NEW), retain=True)
            client.raw.send(Subscribe(1, (Subscription(topic, 1),)))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.next(), 10)
        async with connected("gw2") as client:
            client.raw.send(Subscribe(1, (Subscription(topic, 1),)))
            await asyncio.sleep(IN_TRANSIT)
            stack.supervisor.signal("router", signal.SIGCONT)
            packets = [await client.next(), await client.next()]
            assert SubAck(1, (1,)) in packets
    finally:
        stack.supervisor.signal("router", signal.SIGCONT)
