"""Membership by request, with the dispatchers replaced."""

import threading
from types import SimpleNamespace

import pytest

from coordinator.services import Services
from coordinator.shares.applications import service
from coordinator.subscriptions.groups import ShareGroups
from edge.gateway.subscriptions.share_members import ShareMembers
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.leases import Fence
from sluicemq.formats.errors import RecordError
from tests.edge.gateway.subscriptions.harness import FakeClient, idle
from tests.links import FakeLink

GROUP = "$share/g/t"


class Coordinator:
    def __init__(self):
        self.services, self.kafka, self.topics, self.dispatchers = Services(), None, KafkaTopics(), []
        service.ApplicationShares(self, SimpleNamespace(groups=ShareGroups()))

    def edge(self, node="edge1"):
        link = FakeLink(self.services, node=node, is_remote=True)
        members, client = ShareMembers(link), FakeClient()
        members.join(client, GROUP, 1)
        return link, members, client

    def nodes(self):
        dispatcher = self.dispatchers[-1]
        with dispatcher.members.batch() as members:
            assert dispatcher.worker.stopping.is_set() == (not members)
            return [member.node for member in members]


@pytest.fixture
async def coordinator(monkeypatch):
    def dispatcher(context, _subscriptions, _share, members, _previous):
        worker = SimpleNamespace(stopping=threading.Event())
        context.dispatchers.append(SimpleNamespace(members=members, worker=worker))
        return context.dispatchers[-1]

    monkeypatch.setattr(service, "GroupDispatcher", dispatcher)
    return Coordinator()


async def test_a_leave_waits_for_the_running_batch(coordinator):
    (_, members, client), left = coordinator.edge(), []
    with coordinator.dispatchers[0].members.batch():
        members.leave(client, GROUP)
        members.when_left(client.client_id, lambda: left.append(True))
        await idle()
        assert not left
    await idle()
    assert (left, coordinator.nodes()) == ([True], [])


async def test_a_fenced_member_neither_returns_nor_removes_its_successor(coordinator):
    link, members, client = coordinator.edge()
    coordinator.edge("edge2")
    assert coordinator.nodes() == ["edge1", "edge2"]
    link.send(Fence("c", client.id))
    members.join(client, GROUP, 1)
    assert coordinator.nodes() == ["edge2"]
    members.leave(client, GROUP)
    assert coordinator.nodes() == ["edge2"]


@pytest.mark.parametrize("has_resubscribed", [False, True])
async def test_members_move_to_a_new_coordinator(coordinator, has_resubscribed):
    (link, members, client), successor = coordinator.edge(), Coordinator()
    if has_resubscribed:
        members.leave(client, GROUP)
        members.join(client, GROUP, 1)
    link.change_coordinator(successor.services)
    await idle()
    assert (coordinator.nodes(), successor.nodes()) == ([], ["edge1"])


async def test_a_remote_edge_has_a_limited_number_of_groups(coordinator, caplog):
    _, members, client = coordinator.edge()
    for number in range(service.MAX_GROUPS):
        members.join(client, f"$share/{number}/t", 1)
    assert len(coordinator.dispatchers) == service.MAX_GROUPS
    assert "too many share groups" in caplog.text
    assert await members.prepare(["$share/more/t"]) == {"$share/more/t": 0x97}


@pytest.mark.parametrize("wrong", [{"group": "t"}, {"group": "$share/g/#/t"}, {"qos": 3}, {"client_id": ""}])
async def test_an_invalid_join_is_rejected(coordinator, wrong):
    fields = {"connection_id": "1", "group": GROUP, "client_id": "c", "qos": 1}
    with pytest.raises(RecordError, match="invalid JoinShare"):
        coordinator.services.decode("JoinShare", messages.encode(fields | wrong))
