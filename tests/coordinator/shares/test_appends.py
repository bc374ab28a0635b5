"""Deliveries that precede their commit, on a real Kafka: crashes, handovers, and members that leave meanwhile."""

import asyncio
import math
import threading
from types import SimpleNamespace

import pytest

from coordinator.shares import commits
from coordinator.shares.appends import Appends
from coordinator.shares.dispatcher import Dispatcher
from sluicemq.contracts.consumer_groups import shares_group
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.transactions import Transaction
from tests.coordinator.shares.test_dispatcher import Members, Router
from tests.live.peers import eventually

pytestmark = [pytest.mark.system, pytest.mark.simulated]


@pytest.fixture
async def scene(cluster, start, monkeypatch):
    """A gateway whose dispatcher commits no position by itself, and a way to start more dispatchers."""
    monkeypatch.setattr(commits, "INTERVAL", math.inf)
    monkeypatch.setattr(commits, "_BATCH_ROUND_TRIPS", 1e9)  # a busy machine must not count as a stall
    arguments, others, create = [], [], Dispatcher.__init__
    monkeypatch.setattr(Dispatcher, "__init__", lambda *given: (arguments.append(given), create(*given))[1])
    _, address = await start("gw1")
    first, context, subscriptions, _, responsive = arguments[0]

    def start_dispatcher():
        others.append(other := Dispatcher(context, subscriptions, None, responsive))
        other.worker.start()
        return other

    def committed():
        consumer = new_consumer(cluster.kafka, {"group.id": shares_group(cluster.topics.prefix)})
        partitions = [
            TopicPartition(cluster.topics.shares, n) for n in range(context.partitions[cluster.topics.shares])
        ]
        try:
            return sum(max(committed.offset, 0) for committed in consumer.committed(partitions, 60))
        finally:
            consumer.close()

    router, members = Router(cluster), Members()

    async def deliver(count, qos=1):
        sent = router.write(count, qos)
        assert await members.take(count) == sent
        return sent

    yield SimpleNamespace(
        address=address,
        dispatcher=first,
        start_dispatcher=start_dispatcher,
        committed=committed,
        router=router,
        members=members,
        deliver=deliver,
    )
    await asyncio.gather(*(asyncio.to_thread(other.stop) for other in others))


async def crash(dispatcher):
    dispatcher.hand_over = lambda *_: None
    await asyncio.to_thread(dispatcher.stop)


async def test_a_crash_between_delivery_and_commit_repeats_only_qos_1(scene):
    async with scene.members.member(scene.address, "a"):
        await scene.deliver(5)
        await scene.deliver(5, qos=2)
        appended = await scene.deliver(1_200)
        await crash(scene.dispatcher)
        assert scene.committed() == 10
        later = scene.router.write(5, 2)
        scene.start_dispatcher()
        assert await scene.members.take(1_205) == appended + later
        await scene.deliver(5)


async def test_a_node_drops_the_qos_0_that_a_successor_repeats(scene):
    async with scene.members.member(scene.address, "a", persistent=False):
        await scene.deliver(1, qos=2)
        await scene.deliver(20, qos=0)
        queued = await scene.deliver(20)
        await crash(scene.dispatcher)
        assert scene.committed() == 1
        scene.start_dispatcher()
        assert await scene.members.take(20) == queued
        await scene.deliver(5)


async def test_a_rebalance_and_a_stop_repeat_nothing(scene):
    async with scene.members.member(scene.address, "a"):
        await scene.deliver(1, qos=2)
        await scene.deliver(20)
        other = scene.start_dispatcher()
        await eventually(lambda: scene.committed() == 21, "the commit before the revocation")
        await scene.deliver(1, qos=2)
        await scene.deliver(20)
        await asyncio.gather(asyncio.to_thread(other.stop), asyncio.to_thread(scene.dispatcher.stop))
        assert scene.committed() == 42


async def test_a_failed_commit_repeats_nothing(scene, monkeypatch):
    send, failures = Transaction.send_offsets, [KafkaNotReadyError("injected")]

    def fail_once(transaction, offsets, group):
        if failures and offsets[0].topic.endswith(".msg.shared"):
            raise failures.pop()
        send(transaction, offsets, group)

    async with scene.members.member(scene.address, "a"):
        await scene.deliver(1, qos=2)
        monkeypatch.setattr(Transaction, "send_offsets", fail_once)
        monkeypatch.setattr(commits, "INTERVAL", 0.0)
        await scene.deliver(20)
        await eventually(lambda: not failures and scene.committed() == 21, "the second commit")
        await scene.deliver(5)


@pytest.mark.long_repeats
@pytest.mark.parametrize("persistent", [True, False])
async def test_appends_and_transactions_keep_one_order(scene, monkeypatch, persistent):
    monkeypatch.setattr(commits, "INTERVAL", 0.0)
    async with scene.members.member(scene.address, "a", persistent):
        sent = []
        for qos in (1, 1, 2) * 10:
            sent += await asyncio.to_thread(scene.router.write, 3, qos)
            await asyncio.sleep(0.01)  # varies the batches
        assert await scene.members.take(len(sent)) == sent


@pytest.mark.long_repeats
@pytest.mark.parametrize("expiry", [0, None], ids=["ends", "disconnects"])
async def test_an_append_that_comes_after_its_member_has_left_goes_to_another(scene, expiry):
    decided, left = threading.Event(), threading.Event()
    appends = scene.dispatcher._appends

    def append_late(planned):
        decided.set()
        left.wait(60)
        return Appends.append(appends, planned)

    async with scene.members.member(scene.address, "a") as member:
        await scene.deliver(1, qos=2)
        appends.append = append_late
        sent = scene.router.write(10)
        await eventually(decided.is_set, "the decision")
        await member.leave(expiry)
        async with scene.members.member(scene.address, "b"):
            left.set()
            assert await scene.members.take(10) == sent
            async with scene.members.member(scene.address, "a") as back:
                later = scene.router.write(4)
                assert sorted(await scene.members.take(4), key=int) == later
                assert len(back.payloads) == 2
