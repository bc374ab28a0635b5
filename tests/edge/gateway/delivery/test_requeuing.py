"""What a persistent DEVICE was not sent returns to the share group that it leaves."""

import asyncio
from types import SimpleNamespace

import pytest

from contracts.link.port import Result
from contracts.link.subscriptions import CheckGroup, GroupChecked
from contracts.shared_record import SOURCES
from edge.gateway.delivery import feeds, requeuing
from edge.gateway.subscriptions.local import Subscription
from tests.coordinator.forwarding.conftest import world  # noqa: F401
from tests.coordinator.forwarding.harness import TOPICS, Edge
from tests.edge.gateway.delivery.devices.client import message_headers

GROUP = "$share/g/a"


class Member:
    def __init__(self, edge):
        self.edge, self.world, self.has_others = edge, edge.world, True
        edge.link.services.on_query(CheckGroup, lambda _, __, answer: answer(GroupChecked(self.has_others)))

    def assign(self, count, qos=1, group=GROUP):
        """Jobs as a dispatcher writes them."""
        offsets = range(len(self.world.log), len(self.world.log) + count)
        for at in offsets:
            self.world.append(b"c", b"job %d" % at, message_headers((SOURCES, at), qos, filter=group))
        return [b"job %d" % at for at in offsets]

    async def connect(self, *groups, sent=()):
        self.edge.open(receive_maximum=2)
        for group in groups:
            self.edge.local.add(self.edge.client, group, Subscription(2))
        self.edge.devices.attach(self.edge.client, sent)
        await self.world.run()

    def unsubscribe(self):
        self.edge.local.remove(self.edge.client, GROUP)

    async def disconnect(self, meanwhile=lambda: None):
        edge, released = self.edge, asyncio.Event()
        sent = edge.devices.detach(edge.client, lambda: None)
        for filter in edge.local.filters(edge.client):
            edge.local.remove(edge.client, filter)
        meanwhile()
        edge.devices.release(edge.client, released.set)
        async with asyncio.timeout(120):
            while not released.is_set():
                await self.world.run(5)
        return sent


@pytest.fixture
async def member(world):  # noqa: F811
    return Member(Edge(world))


@pytest.mark.parametrize("qos", [1, 2])
async def test_unsubscribing_returns_all_but_what_was_sent(member, qos):
    await member.connect(GROUP, "$share/other/a")
    jobs, others = member.assign(2_500, qos), member.assign(3, group="$share/other/a")
    in_flight = await member.edge.next()
    member.unsubscribe()
    jobs += member.assign(5, qos)  # before the dispatcher knows
    assert member.edge.acknowledge(in_flight) == jobs[:2]
    assert await member.edge.drain() == others
    assert member.edge.returned == jobs[2:]
    assert await member.disconnect() == []
    await member.connect(GROUP)
    assert await member.edge.drain() == []


@pytest.mark.parametrize(("qos", "unsubscribes"), [(1, True), (2, True), (1, False)])
async def test_disconnecting_returns_jobs_from_behind_a_full_buffer(member, qos, unsubscribes):
    await member.connect(GROUP)
    in_flight, own, jobs = member.assign(2, qos), member.world.route(1_100), member.assign(1_100, qos)
    await member.world.run()
    if unsubscribes:
        member.unsubscribe()
    sent = await member.disconnect(lambda: jobs.extend(member.assign(3, qos)))
    assert (sent, member.edge.returned) == ([0, 1], jobs)
    await member.connect(sent=sent)
    assert await member.edge.drain() == in_flight + own


async def test_a_member_that_only_disconnects_keeps_qos_2(member):
    await member.connect(GROUP)
    kept, returned = member.assign(9, qos=2), member.assign(3)
    await member.world.run()
    await member.connect(GROUP, sent=await member.disconnect())
    assert (await member.edge.drain(), member.edge.returned) == (kept, returned)


async def test_the_only_member_keeps_its_jobs_in_order_while_it_is_offline(member):
    member.has_others = False
    await member.connect(GROUP)
    jobs = member.assign(9)
    await member.world.run()
    await member.connect(GROUP, sent=await member.disconnect())
    assert (await member.edge.drain(), member.edge.returned) == (jobs, [])


async def test_a_job_that_is_being_returned_at_the_disconnect_is_returned_once(member):
    await member.connect(GROUP)
    jobs = member.assign(9, qos=2)
    await member.world.run()
    member.unsubscribe()
    await asyncio.sleep(0)
    assert await member.disconnect() == [0, 1]
    assert member.edge.returned == jobs[2:]


async def test_qos_2_that_a_lost_node_may_have_sent_stays(member):
    uncertain, repeatable = member.assign(4, qos=2), member.assign(2)
    await member.connect(sent=None)
    later = member.assign(2, qos=2)
    assert await member.edge.drain() == uncertain
    assert member.edge.returned == repeatable + later


async def test_the_member_gets_what_its_group_cannot_take(member):
    member.edge.return_result = Result("rejected")
    jobs = member.assign(5)
    await member.connect()
    assert await member.edge.drain() == jobs


@pytest.mark.parametrize("end", ["timeout", "takeover", "fence"])
async def test_jobs_stay_in_the_session_if_its_queue_cannot_be_read_in_time(member, monkeypatch, end):
    monkeypatch.setattr(feeds, "_SCAN_TIMEOUT", 0 if end == "timeout" else 3_600)
    monkeypatch.setattr(requeuing, "_TAKEOVER_GRACE", 0)
    await member.connect(GROUP)
    jobs = member.assign(5)
    await member.world.run()
    member.world.held.add(TOPICS.attachments)
    member.edge.client.handle = SimpleNamespace(is_evicted=end == "takeover")
    member.edge.client.is_fenced = end == "fence"
    sent = await member.disconnect()
    member.world.held.clear()
    await member.connect(GROUP, sent=sent)
    assert (await member.edge.drain(), member.edge.returned) == (jobs, [])
