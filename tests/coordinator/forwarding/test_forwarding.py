"""From the persisted log and a real store to the MQTT core, whatever happens in between."""

import asyncio
import random

import pytest

from coordinator.forwarding.backlog import Backlog, Room
from coordinator.forwarding.partition import STREAM_TIMEOUT
from edge.gateway.connections.session_handle import SessionHandle
from edge.gateway.matching.local import Subscription
from edge.mqtt.packets import PubComp, PubRec, PubRel
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.forwarding import Frame, StreamRequest
from sluicemq.contracts.link.port import FENCED, Log
from sluicemq.contracts.persisted_record import EventKind, packet_id
from tests.coordinator.forwarding.harness import TOPICS, Edge
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.edge.mqtt.test_gate import Counted
from tests.seeds import seeds


def tick(world, seconds):
    for forwarder in world.forwarders:
        forwarder.tick(asyncio.get_running_loop().time() + seconds)


def sent_to(edge):
    return [record for record in edge.world.written if record.topic == edge.downlink]


@pytest.mark.integration
@pytest.mark.parametrize("is_local", [True, False])
@pytest.mark.parametrize("sunk", [0, 40])
async def test_store_then_log_then_live(world, is_local, sunk):
    edge, expected = Edge(world, is_local=is_local), world.route(150)
    if sunk:
        world.sink(sunk)
    await edge.connect()
    assert await edge.drain() == expected
    assert world.route(20) == await edge.drain()
    assert len(sent_to(edge)) <= 3
    assert bool(world.written) is not is_local


@pytest.mark.parametrize("sunk", [0, 3, 1_000])
async def test_another_node_continues_qos_2(world, edge, sunk):
    world.route(6, qos=2)
    await edge.connect(receive_maximum=4)
    first, two, _, _ = await edge.next()
    edge.answer(PubRec(first.packet_id), PubRec(two.packet_id))
    assert await edge.next() == [PubRel(first.packet_id), PubRel(two.packet_id)]
    edge.answer(PubComp(two.packet_id))
    sent = await edge.disconnect()
    world.sink(sunk)
    second = Edge(world, "gw2")
    await second.connect(sent)
    release, *again = await second.next()
    assert release == PubRel(first.packet_id)
    assert [(p.packet_id, p.payload, p.dup) for p in again] == [
        (packet_id(n), b"%d" % n, n < 5) for n in range(2, 6)
    ]


@pytest.mark.integration
@pytest.mark.parametrize("sunk", [0, 5, 8, 12, 1_000])
async def test_the_routers_duplicates_are_dropped(world, edge, sunk):
    expected = world.route(8)
    world.route(6, first=2)
    expected += world.route(4)
    world.sink(sunk)
    world.move_partition()
    await edge.connect()
    assert await edge.drain() == expected
    world.route(4, first=8)
    assert world.route(1) == await edge.drain()


async def test_cleared_before_the_connection(world, edge):
    world.route(5)
    world.sink(3)
    world.event(EventKind.CLEARED)
    await edge.connect()
    assert world.route(3) == await edge.drain()


async def test_cleared_voids_what_was_not_sent(world):
    edge, queued = Edge(world, max_queued=20), world.route(50)
    await edge.connect(receive_maximum=1)
    world.event(EventKind.CLEARED)
    later = world.route(1)
    await world.run()
    assert await edge.drain() == queued[:1] + later


async def test_a_late_acknowledgement_from_an_earlier_node_removes_a_message_not_yet_forwarded(world):
    edge, queued = Edge(world, max_queued=10), world.route(20)
    await edge.connect()
    world.event(EventKind.ACKED, 15)
    await world.run()
    assert await edge.drain() == queued[:15] + queued[16:]


async def test_an_acknowledged_message_is_never_sent_again(world, edge):
    expected, received = world.route(50), []
    for _ in range(6):
        await edge.connect(sent=None)
        received += edge.acknowledge(await edge.next())
        await edge.disconnect()
    assert received == expected


@pytest.mark.integration
@pytest.mark.parametrize(
    "limit", [{"max_queued": 20}, {"max_bytes": 20_000}, {"max_queued": 0, "max_bytes": 0}]
)
async def test_a_slow_client_is_sent_one_window_and_loses_nothing(world, limit, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.read_ahead._SMALL_WINDOW", 0)
    edge, gate = Edge(world, **limit), Counted(2)
    await edge.connect()
    edge.client.core.pace(gate)
    expected = world.route(100, padding=1_000)
    await world.run()
    assert sum(len(record.value) for record in sent_to(edge)) < 30_000
    assert edge.deduplication.floors() == (99,)
    gate.room = 1_000
    edge.devices.pump(edge.client)
    assert await edge.drain() == expected


async def test_withheld_acknowledgements_do_not_starve_the_rest_of_the_window(world):
    edge, expected = Edge(world, max_queued=10), world.route(15)
    await edge.connect()
    edge.acknowledge((await edge.next())[-1:])
    assert await edge.drain() == expected[10:]


async def test_a_large_message_is_fragmented(world, edge):
    await edge.connect()
    assert world.route(2, padding=3 << 20) == await edge.drain()
    assert max(len(record.value) for record in sent_to(edge)) < 1_000_000


async def test_headers_count_towards_the_size_of_a_page(world, edge):
    for number in range(20):
        world.append(b"c", b"", [("large", bytes(60_000)), *message_headers((0, number))])
    await edge.connect()
    assert len(await edge.drain()) == 20
    assert not any(messages.decode(Frame, record.value).is_partial for record in sent_to(edge))


async def test_a_node_is_sent_nothing_for_other_nodes_clients(world, edge):
    await edge.connect()
    other = Edge(world, "gw2")
    await other.connect(client_id="d")
    world.written.clear()
    assert world.route(50, client_id="d") == await other.drain()
    assert sent_to(edge) == []


@pytest.mark.parametrize("is_reported", [True, False])
async def test_the_last_frame_is_lost(world, edge, is_reported):
    await edge.connect()
    world.held.add(edge.downlink)
    expected = world.route(3)
    await world.run()
    world.in_transit.clear()
    world.held.clear()
    assert await edge.drain() == []
    if is_reported:
        sent_to(edge)[-1].failed()
    else:
        tick(world, 5)
    assert await edge.drain() == expected


async def test_a_congested_superseded_edge_does_not_affect_the_current_one(world, edge):
    await edge.connect()
    superseded = Edge(world, "gw2")
    world.congested.add(superseded.downlink)
    await superseded.connect()
    assert world.route(30) == await edge.drain()
    await superseded.disconnect()
    assert world.route(30) == await edge.drain()
    assert sent_to(superseded) == []


async def test_the_attachments_of_a_lost_node_end(world, edge):
    await edge.connect()
    edge.link.services.close("gw1")
    await world.run()
    tick(world, STREAM_TIMEOUT + 1)
    world.written.clear()
    world.route(3)
    await world.run()
    assert world.written == []


async def test_a_new_coordinator_continues_the_stream(world, edge):
    await edge.connect()
    operations = world.store.operations
    edge.change_coordinator()
    assert world.route(3) == await edge.drain()
    assert world.store.operations == operations
    world.move_partition()
    assert world.route(3) == await edge.drain()


async def test_no_pubrel_on_a_fenced_connection(world, edge):
    edge.result = FENCED
    world.route(1, qos=2)
    await edge.connect()
    edge.acknowledge(await edge.next())
    assert await edge.next() == []
    assert await edge.disconnect() == [0]


async def test_a_superseded_connection_cannot_drop_a_message(world, edge):
    await edge.connect()
    edge.result, edge.fenced_logs = FENCED, {Log.DISCARDS}  # as on a combined gateway
    edge.local.add(edge.client, "a", Subscription(0))
    expected = world.route(3)
    assert await edge.drain() == []
    current = Edge(world, "gw2")
    await current.connect()
    assert await current.drain() == expected


async def test_invalid_input_is_skipped(world, edge):
    await edge.connect()
    world.in_transit[edge.downlink].append(b"junk")
    world.append(b"c", b"", message_headers((0, 1 << 70)))
    edge.link.send(StreamRequest(7, 0, 0, []))
    assert world.route(3) == await edge.drain()
    assert edge.counters.poison_records == 1


async def test_a_negative_source_offset_is_skipped(world, edge):
    world.append(b"c", b"", message_headers((0, -1)))
    await edge.connect()
    assert world.route(3) == await edge.drain()


@pytest.mark.parametrize("damaged", ["[[", "1", '[["name",1]]'])
async def test_a_damaged_stored_message_is_skipped(world, edge, monkeypatch, damaged):
    world.route(1)
    with monkeypatch.context() as patch:
        patch.setattr("sluicemq.stores.stored_headers.encode", lambda _: damaged)
        world.sink()
    expected = world.route(3)
    await edge.connect()
    assert await edge.drain() == expected


async def test_a_late_pubrec_from_an_earlier_node_gets_one_pubrel_after_a_reload(world, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.backlog._MOST_ENCODED", 0)
    edge = Edge(world, max_queued=1, max_bytes=1)
    world.route(2, qos=2)
    await edge.connect()
    assert len(await edge.next()) == 1
    world.event(EventKind.RECEIVED, 1)
    for expected in ([PubRel(packet_id(1))], []):
        world.move_partition()
        assert await edge.next() == expected
        edge.result = FENCED  # the log keeps the mark
        edge.acknowledge(expected)


async def test_a_load_does_not_hold_acknowledged_messages_while_the_sink_lags(world, edge, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.devices.acknowledgements.UNHURRIED", 0)
    await edge.connect()
    assert world.route(30) + world.route(30, qos=2) == await edge.drain()
    queued = world.route(2)
    backlog = Backlog("c", world.store.backlog(0, "c"), Room(3_000))
    world._ranges.complete(0, {"c": backlog}, len(world.log))
    assert [message.value for message in backlog.first_messages()] == queued


async def test_the_confirmation_separates_the_queue_from_later_subscriptions(world, edge):
    world.route(30)
    floors = []
    world.move_partition()
    world.held.add(TOPICS.persisted)
    edge.open()
    edge.devices.when_confirmed(edge.client, lambda: floors.append(edge.deduplication.floors()))
    await world.run()
    world.held.clear()
    await world.run()
    assert floors == [(29,)]
    edge.devices.attach(edge.client)
    edge.local.add(edge.client, "a", Subscription(1, floors=floors[0]))
    later = world.route(1)
    assert await edge.drain() == later


async def test_connack_does_not_wait_long_for_a_forwarder(edge, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.devices.devices._CONFIRMATION_TIMEOUT", 0)
    ready = asyncio.Event()
    edge.open()
    edge.devices.when_confirmed(edge.client, ready.set)
    assert await asyncio.wait_for(ready.wait(), 60)


async def test_packets_wait_for_a_queue_whose_first_page_follows_the_connack(world, edge):
    queued = world.route(30)
    edge.open(handle=SessionHandle("c", session_present=True))
    edge.devices.attach(edge.client)
    assert edge.client.progress() is not None
    assert await edge.drain() == queued
    assert edge.client.progress() is None


async def test_a_small_byte_limit_still_lets_a_window_of_small_messages_through(world):
    queued = world.route(40)
    edge = Edge(world, max_queued=50, max_bytes=4_608)
    await edge.connect(receive_maximum=10)
    assert [packet.payload for packet in await edge.next()] == queued[:10]


@pytest.mark.parametrize("seed", seeds(8))
async def test_exactly_once_and_in_order_under_random_failures(world, seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr("coordinator.forwarding.catch_up._SLICE", chance.choice([7, 1_000]))
    monkeypatch.setattr("coordinator.forwarding.catch_up._MIN_RECORDS", 1)
    edge, expected, received = Edge(world, max_queued=chance.choice([3, 40])), world.route(30), []
    await edge.connect()
    for _ in range(250):
        records = world.in_transit[chance.choice([edge.downlink, TOPICS.attachments])]
        match chance.randrange(24):
            case 0:
                chance.choice([world.move_partition, world.add_forwarder, edge.change_coordinator])()
            case 1 | 2 | 3:
                world.held = set(
                    chance.sample([edge.downlink, TOPICS.attachments, TOPICS.persisted], chance.randrange(2))
                )
            case 4 | 5 if records:  # lost, duplicated and reordered
                records[:] = chance.choices(records, k=chance.randrange(len(records) + 2))
            case 6:
                world.sink()
            case 7 | 8 | 9 | 10:
                expected += world.route(chance.randrange(12), qos=chance.choice([1, 2]))
            case 11:
                world.route(5, first=chance.choice([0, len(expected) - 5]))
            case 12:
                world.move_partition(has_store=False)
            case _:
                received += edge.acknowledge(edge.client.packets())
        await world.run(chance.randrange(8))
    world.held.clear()
    while len(world.forwarders) > 1:
        world.forwarders.pop(0).close()
    tick(world, 5)
    assert received + await edge.drain() == expected
