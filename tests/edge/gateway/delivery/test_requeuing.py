"""A node declines what a persistent DEVICE was not sent when it leaves a share group."""

import asyncio

import pytest

from edge.gateway.connections.session_handle import SessionHandle
from edge.gateway.matching.local import Subscription
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.session_event import SharesAnnounced
from sluicemq.contracts.shared_record import SOURCES
from tests.coordinator.forwarding.conftest import world  # noqa: F401
from tests.coordinator.forwarding.harness import Edge
from tests.edge.gateway.delivery.devices.client import message_headers

GROUP = "$share/g/a"


class AnnouncingEdge(Edge):
    def send(self, client_id, event, done):
        if isinstance(event, SharesAnnounced):
            asyncio.get_running_loop().call_soon(done, Result())
        else:
            super().send(client_id, event, done)


class Member:
    def __init__(self, edge):
        self.edge, self.world = edge, edge.world

    def assign(self, count, qos=1, group=GROUP):
        """Jobs as a dispatcher writes them."""
        offsets = range(len(self.world.log), len(self.world.log) + count)
        for at in offsets:
            self.world.append(b"c", b"job %d" % at, message_headers((SOURCES, at), qos, filter=group))
        return [b"job %d" % at for at in offsets]

    async def connect(self, *groups, sent=(), announced=()):
        self.edge.open(receive_maximum=2)
        self.edge.client.handle = SessionHandle("c", announced=announced)
        for group in groups:
            self.edge.local.add(self.edge.client, group, Subscription(2))
        self.edge.devices.attach(self.edge.client, sent)
        await self.world.run()

    def unsubscribe(self):
        self.edge.local.remove(self.edge.client, GROUP)


@pytest.fixture
async def member(world):  # noqa: F811
    return Member(AnnouncingEdge(world))


@pytest.mark.integration
@pytest.mark.parametrize("qos", [1, 2])
async def test_unsubscribing_declines_all_but_what_was_sent(member, qos):
    await member.connect(GROUP, "$share/other/a")
    jobs, others = member.assign(2_500, qos), member.assign(3, group="$share/other/a")
    in_flight = await member.edge.next()
    member.unsubscribe()
    jobs += member.assign(5, qos)  # before the dispatcher knows
    assert member.edge.acknowledge(in_flight) == jobs[:2]
    assert await member.edge.drain() == others
    assert member.edge.declined == jobs[2:]
    assert await member.edge.disconnect() == []


async def test_a_job_that_is_being_declined_at_the_disconnect_does_not_count_as_sent(member):
    await member.connect(GROUP)
    jobs = member.assign(9, qos=2)
    await member.world.run()
    member.unsubscribe()
    await asyncio.sleep(0)
    assert await member.edge.disconnect() == [0, 1]
    assert member.edge.declined == jobs[2:]


async def test_qos_2_that_a_lost_node_may_have_sent_stays(member):
    uncertain, repeatable = member.assign(4, qos=2), member.assign(2) + member.assign(2, qos=2)
    await member.connect(sent=None, announced=(0, 4))
    later = member.assign(2, qos=2)
    assert await member.edge.drain() == uncertain
    assert member.edge.declined == repeatable + later


async def test_the_member_gets_what_cannot_be_declined(member):
    member.edge.decline_result = Result("rejected")
    jobs = member.assign(5)
    await member.connect()
    assert await member.edge.drain() == jobs


@pytest.mark.parametrize("is_drained", [False, True])
async def test_what_a_lost_node_sent_stays_unknown_until_its_backlog_is_sent(member, is_drained):
    member.assign(30, qos=2)
    await member.connect(GROUP, sent=None)
    if is_drained:
        await member.edge.drain()
    await member.edge.disconnect()
    assert member.edge.client.handle.is_sent_partial is not is_drained
