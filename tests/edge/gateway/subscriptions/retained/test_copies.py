"""Many copies to one connection: paced, in bounded memory, and complete."""

import asyncio

import pytest

from coordinator.retained import reads
from edge.gateway.limits.outflow import Outflow
from edge.gateway.limits.rate import Rate, Window
from edge.gateway.subscriptions.retained import copies, order, reading
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.retained import MAX_PAGE_BYTES
from sluicemq.contracts.publish_record import MessageProperties
from tests.coordinator.retained.fakes import settle
from tests.edge.gateway.subscriptions.retained.harness import Setting

COUNT, PAGE = 600, 120
ALL = list(range(COUNT))


@pytest.fixture
async def here(monkeypatch):
    monkeypatch.setattr(reading, "_SHARED_BYTES", PAGE * 132)
    return Setting(COUNT)


def buffered(here):
    return sum(len(reading._copies) for reading in here.delivery._copies[here.client]._readings)


async def test_the_window_paces_qos_1(here):
    await here.begin("t/+")
    assert (here.client.core.in_flight, here.client.core.queued) == (10, 0)
    assert PAGE < buffered(here) <= 2 * PAGE
    assert sorted(await here.rest()) == ALL
    assert here.counters.retained_copies == COUNT


async def test_the_socket_paces_qos_0(here):
    here.durable(here.subscribe("t/+", qos=0))
    here.coordinator.barrier.open()
    while not (first := here.client.taken()):  # noqa: ASYNC110 - counts loop iterations
        await asyncio.sleep(0)
    assert len(first) == copies._BATCH
    here.client.is_congested = True
    await settle()
    assert here.client.taken() == []
    here.client.is_congested = False
    here.client.wants_more()
    assert sorted(first + await here.rest()) == ALL


async def test_repeated_subscribes_of_a_slow_client_buffer_no_more_pages(here, monkeypatch):
    monkeypatch.setattr(reading, "_MAX_FIRST_PAGES", 2)
    here.order.reached(0, COUNT)
    here.client.is_congested = True
    for _ in range(12):
        await here.begin("t/+", qos=0)
    assert len(here.acknowledged) == 12
    assert buffered(here) <= copies._PREFETCHED_READS * PAGE
    here.client.is_congested = False
    here.client.wants_more()
    assert await here.rest() == ALL * 12


async def test_a_message_larger_than_a_page_arrives_with_its_properties():
    here, payload = Setting(), bytes(MAX_PAGE_BYTES + 1)
    properties = MessageProperties(correlation_data=b"\xff", user_properties=(("a", "1"), ("a", "2")))
    for number in range(2):
        here.retain(f"t/{number}", number, payload, properties=properties)
    await here.begin("t/+")
    got = [
        (packet.payload, packet.properties.correlation_data, packet.properties.user_properties)
        for packet in here.client.packets()
    ]
    assert got == [(payload, b"\xff", properties.user_properties)] * 2


@pytest.mark.parametrize("changes_coordinator", [False, True])
async def test_messages_that_change_before_their_page_are_left_to_the_live_path(here, changes_coordinator):
    await here.begin("t/+")
    here.retain("t/99", 5_000, b"")
    here.retain("t/500", 6_000)
    here.retain("t/501", 6_001, b"")
    if changes_coordinator:
        here.change_coordinator()
    assert sorted(await here.rest()) == [number for number in ALL if number not in (500, 501)]


async def test_coordinator_changes_lose_and_repeat_nothing(here):
    came = await here.subscribed("t/+", "#")
    for count in (10, 300, 700):
        while len(came) < count:
            await here.run()
            came += here.client.taken()
        here.change_coordinator()
    came += await here.rest()
    assert sorted(came[:COUNT]) == sorted(came[COUNT:]) == ALL


async def test_a_read_that_the_coordinator_dropped_is_restarted(here, monkeypatch):
    monkeypatch.setattr(reads, "_MAX_OPEN_FILTERS", 1)
    here.order.reached(0, COUNT)
    await here.begin("t/+")
    await here.begin("#")
    assert len(here.coordinator.service._reads[here.link.peer]._idle) == 1
    assert await here.rest() == ALL * 2


async def test_a_buffered_copy_never_follows_a_newer_live_message(here, monkeypatch):
    monkeypatch.setattr(order, "_REMEMBERED", 10)
    await here.begin("t/+")
    here.order.admit(0, 5_000, "t/+", "t/50", True, {})
    for number in range(2 * COUNT):
        here.order.admit(0, 6_000 + number, "other/+", f"other/{number}", False, {})
    assert sorted(await here.rest()) == [number for number in ALL if number != 50]


async def test_unsubscribing_ends_only_that_filter(here):
    await here.begin("t/+", "t/77")
    here.unsubscribe("t/+")
    assert await here.rest() == [*range(10), 77]


async def test_a_closed_connection_leaves_nothing_behind(here):
    await here.begin("t/+")
    here.durable(here.subscribe("#"), "at the barrier")
    writing = here.subscribe("t/#")
    here.client.core.disconnect(ReasonCode.SUCCESS)
    for filter in here.local.filters(here.client):
        here.unsubscribe(filter)
    here.delivery.left(here.client)
    here.durable(writing, "late")
    await here.run()
    assert (here.acknowledged, len(await here.rest())) == (["it"], 10)
    edge, served = here.delivery, here.coordinator.service._reads[here.link.peer]
    assert not any([edge._writing, edge._reading, edge._copies, edge._holders, edge._paging.open_reads])
    assert not any([here.order.floors, here.order._pins, here.link.unanswered])
    assert not any([served._waiting, served._busy, served._idle])


async def test_a_copy_that_waits_for_the_downlink_requests_a_probe(here):
    await here.begin("t/+", handling=2)
    assert (await here.subscribed("t/+"), len(here.probes)) == ([], 1)
    here.order.reached(0, COUNT)
    assert sorted(await here.rest()) == ALL


@pytest.mark.parametrize("is_remote", [False, True])
async def test_live_messages_up_to_a_copy_are_dropped(is_remote):
    here = Setting(1, is_remote=is_remote)
    assert await here.subscribed("t/+") == [0]
    assert not here.order.admit(0, 0, "t/+", "t/0", True, {here.client: None})
    assert here.order.admit(0, 1, "t/+", "t/0", True, {here.client: None})
    assert bool(here.probes) == is_remote


async def test_no_local(here):
    here.client.client_id = "p"
    assert (await here.subscribed("t/+", no_local=True), here.acknowledged) == ([], ["it"])


@pytest.mark.parametrize("qos", [0, 1])
async def test_a_rate_limit_paces_and_drops_nothing(qos):
    here = Setting(COUNT, receive_maximum=COUNT)
    rate = Rate([Window(10, 3_600)])
    outflow = here.client.outflow = Outflow(here.client, [rate], [rate], None)
    here.client.core.pace(outflow)
    first = await here.subscribed("t/+", qos=qos)
    assert (len(first), here.counters.retained_copies) == (10, 10)
    here.client.outflow = None
    here.client.core.pace(Unlimited())
    outflow.close()
    here.client.wants_more()
    assert sorted(first + await here.rest()) == ALL


class Unlimited:
    is_open = True

    def passed(self): ...
