"""Scripts for the simulation alone: what a share group loses with a member. Time is virtual."""

import asyncio
import signal
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from admin.stack.embedded import StackOptions
from coordinator.shares.applications.service import ApplicationShares
from edge.gateway.subscriptions.share_claims import ShareClaims
from edge.mqtt.packets import Subscribe, Subscription
from edge.mqtt.properties import Properties
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.topics import create_topics
from sluicemq.telemetry.counters import Counters
from tests.live.device import V5, Device, publish_all
from tests.live.peers import eventually, peer
from tests.live.raw import raw_connection
from tests.stacks import disposable_stack

GROUP = "$share/workers/jobs"
JOBS = [str(number) for number in range(30)]
IN_TRANSIT = 3.0

every_kind = pytest.mark.parametrize("kind", ["clean", "device", "app"])


@pytest.fixture
def stack(tmp_path):
    settings = {"SLUICEMQ_APPLICATION_CLIENTS": "app.*", "SLUICEMQ_LEASE_SEC": "6"}
    with disposable_stack(StackOptions(tmp_path, gateways=2, edges=1, gateway_settings=settings)) as stack:
        create_topics(stack.kafka, [KafkaTopics().of_application_share("jobs")], replication=1)
        yield stack


@pytest.fixture
def dropped(monkeypatch):
    """The reason of each message that any node counts as dropped by a group."""
    reasons = []
    monkeypatch.setattr(
        Counters, "drop_shared", lambda _, reason, groups: reasons.extend(reason for _ in groups)
    )
    return reasons


def address(stack, node):
    return next(found for found in stack.mqtt if found.node == node)


def session(kind, seconds=3_600, **properties):
    expiry = 0 if kind == "clean" else seconds
    return {"clean_start": not expiry, "properties": Properties(session_expiry_interval=expiry, **properties)}


@asynccontextmanager
async def busy_worker(stack, node, kind, qos, expiry):
    """The group's only member. It is sent the first of ten jobs, and acknowledges nothing."""
    fields = session(kind, expiry, receive_maximum=1)
    async with raw_connection(address(stack, node), V5, f"{kind}-busy", keep_alive=0, **fields) as raw:
        worker = Device(raw)
        await worker.subscribe(GROUP, qos)
        await publish(stack, JOBS[:10])
        first = await worker.next()
        assert (first.payload, first.qos) == (b"0", qos)
        await asyncio.sleep(IN_TRANSIT)
        yield worker


async def publish(stack, jobs):
    async with peer(address(stack, "gw1")) as publisher:
        await publish_all(publisher, "jobs", jobs, 2)


@pytest.fixture
async def other(stack, kind):
    """A connected worker that has not subscribed yet."""
    async with peer(address(stack, "gw1"), client_id=f"{kind}-other", **session(kind)) as worker:
        yield worker


async def check_gets(worker, jobs):
    await eventually(lambda: len(worker.inbox) >= len(jobs), "the other worker has the jobs", 90)
    await asyncio.sleep(IN_TRANSIT)
    assert sorted((message.payload.decode() for message in worker.inbox), key=int) == jobs


@every_kind
@pytest.mark.parametrize(("node", "qos"), [("gw2", 1), ("gw2", 2), ("edge1", 2)])
async def test_a_lost_node_takes_only_what_it_has_sent_at_qos_2(stack, other, dropped, kind, node, qos):
    async with busy_worker(stack, node, kind, qos, expiry=5):
        await other.subscribe(GROUP)
        stack.supervisor.stop_part(node)
        await publish(stack, JOBS[10:])
        await check_gets(other, JOBS[qos - 1 :])
        await asyncio.sleep(10)
    assert dropped == ["sent"] * (qos - 1)


@every_kind
async def test_a_stopped_edge_takes_only_what_it_has_sent_at_qos_2(stack, other, dropped, kind):
    async with busy_worker(stack, "edge1", kind, 2, expiry=5):
        await other.subscribe(GROUP)
        stack.supervisor.signal("edge1", signal.SIGTERM)
        await publish(stack, JOBS[10:])
        await check_gets(other, JOBS[1:])
        await asyncio.sleep(10)
    assert dropped == ["sent"]


@every_kind
@pytest.mark.parametrize("change", ["lowers", "leaves"])
async def test_what_was_sent_at_qos_1_returns_although_the_member_has_had_qos_2(
    stack, other, dropped, kind, change
):
    fields = session(kind, 1)
    async with raw_connection(address(stack, "gw2"), V5, f"{kind}-busy", keep_alive=0, **fields) as raw:
        worker = Device(raw)
        await worker.subscribe(GROUP, 2)
        await worker.subscribe(GROUP, 1)
        await publish(stack, JOBS)
        assert [(await worker.next()).qos for _ in JOBS] == [1] * len(JOBS)
        await other.subscribe(GROUP)
        if change == "leaves":
            await worker.unsubscribe(GROUP)
        await worker.leave()
    await check_gets(other, JOBS)
    assert dropped == []


async def test_without_a_store_a_leaving_members_jobs_are_counted(stack, monkeypatch):
    counted = []
    monkeypatch.setattr(ShareClaims, "_prepare_clean", AsyncMock(return_value=True))  # so it gets no queue
    monkeypatch.setattr(
        Counters, "drop", lambda _, counter, _name, count=1: counted.extend([counter] * count)
    )
    async with busy_worker(stack, "gw2", "clean", 1, expiry=0) as worker:
        await worker.leave()
    assert counted == ["dropped_disconnected"] * 10


@pytest.mark.parametrize("kind", ["app"])
async def test_a_coordinator_that_hears_late_of_a_loss_assigns_nothing_to_that_member(
    stack, other, kind, monkeypatch
):
    remove = ApplicationShares._remove

    def remove_late(shares, edge, connection_id, group):
        groups = shares._edges[edge].groups

        def now():
            shares._edges[edge].groups = groups
            remove(shares, edge, connection_id, group)

        asyncio.get_running_loop().call_later(30, now)

    monkeypatch.setattr(ApplicationShares, "_remove", remove_late)
    async with busy_worker(stack, "edge1", kind, 1, expiry=3_600):
        await other.subscribe(GROUP)
        stack.supervisor.stop_part("edge1")
        await asyncio.sleep(15)
        await publish(stack, JOBS[10:])
        await check_gets(other, JOBS)


@pytest.mark.parametrize("kind", ["clean", "device"])
async def test_of_two_kinds_that_join_a_name_at_once_exactly_one_is_accepted(stack, kind):
    groups = [f"$share/{number}/jobs" for number in range(20)]
    async with (
        raw_connection(address(stack, "gw1"), V5, "app-1", **session("app")) as application,
        raw_connection(address(stack, "gw2"), V5, "other-1", **session(kind)) as other,
    ):
        workers = Device(application), Device(other)
        for group in groups:
            for worker in workers:
                worker.raw.send(Subscribe(1, (Subscription(group, 1),)))
            assert sorted([(await worker.next()).reason_codes for worker in workers]) == [(1,), (0x83,)]
