"""What a persistent member has not been sent returns to its share group when it leaves."""

import asyncio
import itertools

import pytest

from edge.mqtt.packets import PubAck, Publish, SubAck, Subscribe, Subscription, UnsubAck, Unsubscribe
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.topics import create_topics
from tests.live.device import V5, device, publish_all
from tests.live.raw import raw_connection
from tests.new_topics import await_leaders

pytestmark = pytest.mark.integration


@pytest.fixture(params=["device", "app"])
def kind(request, stack, topic):
    """The start of the members' client ids, which selects their type."""
    if request.param == "app":
        share_topic = KafkaTopics().of_application_share(topic)
        create_topics(stack.kafka, [share_topic], replication=1)
        await_leaders(stack.kafka, [share_topic])
    return request.param


@pytest.mark.also_real
@pytest.mark.parametrize("kind", ["app"], indirect=True)
@pytest.mark.parametrize("names", [("app", "device"), ("device", "app")], ids=" first, then ".join)
@pytest.mark.usefixtures("kind")
async def test_one_name_is_one_group(connect, gw1, gw2, topic, unique, names):
    group = f"$share/workers/{topic}"
    async with device(gw1, unique(names[0]), V5) as first, device(gw2, unique(names[1]), V5) as second:
        await first.subscribe(group, 1)
        second.raw.send(Subscribe(1, (Subscription(group, 1), Subscription(f"$share/others/{topic}", 0))))
        assert await second.next() == SubAck(1, (0x83, 0))
        await (await connect(gw2)).publish(topic, "job", 1)
        assert await first.take(1) == ["job"]
        assert (await second.next()).qos == 0
        assert await second.raw.until_pong() == b""
        await first.unsubscribe(group)
        await second.subscribe(group, 1)


@pytest.mark.also_real
@pytest.mark.parametrize("qos", [2, 1])
async def test_a_killed_gateways_clean_member_loses_only_what_it_was_sent_at_qos_2(
    stack, connect, topic, unique, qos
):
    survivor, victim = (address for address in stack.mqtt if address.node in ("gw1", "gw2"))
    group, jobs = f"$share/workers/{topic}", [str(number) for number in range(10)]
    async with device(
        victim, unique("clean"), V5, True, session_expiry_interval=0, receive_maximum=1
    ) as lost:
        await lost.subscribe(group, qos)
        other = await connect(survivor)
        await publish_all(other, topic, jobs, 2)
        assert (await lost.next()).payload == b"0"
        await other.subscribe(group)
        await asyncio.to_thread(stack.wait_restarted, victim.node, stack.kill(victim.node), 120)
    assert sorted(await other.payloads(len(jobs) - (qos - 1), 120)) == jobs[qos - 1 :]


async def publish(raw, topic, numbers):
    for number in numbers:
        raw.send(Publish(topic, b"%d" % number, 1, packet_id=number % 65_535 + 1))
    for _ in numbers:
        assert (await raw.packet())[0] == 0x40


async def test_no_job_stays_with_workers_that_leave_under_load(gw1, gw2, topic, unique, kind):
    group, done, numbers = f"$share/workers/{topic}", [], itertools.count()

    async def keep_publishing(raw):
        while leavers:
            await publish(raw, topic, list(itertools.islice(numbers, 5)))
            await asyncio.sleep(0.01)

    async def work_and_leave(name):
        async with device(gw1, name, V5) as worker:
            worker.raw.send(Subscribe(1, (Subscription(group, 1),)))
            last = len(done) + 3
            while not isinstance(packet := await worker.next(), UnsubAck):
                if isinstance(packet, Publish):  # jobs may precede the SUBACK
                    done.append(packet.payload.decode())
                    worker.raw.send(PubAck(packet.packet_id))
                    if len(done) == last:
                        worker.raw.send(Unsubscribe(2, (group,)))
            await worker.leave()

    leavers = [unique(kind) for _ in range(3)]
    async with device(gw1, unique(kind), V5) as stayer, raw_connection(gw2, 4) as publisher:
        await stayer.subscribe(group, 1)
        publishing = asyncio.create_task(keep_publishing(publisher))
        while leavers:
            await work_and_leave(leavers[-1])
            leavers.pop()
        await publishing
        count = next(numbers)
        async with asyncio.timeout(60):
            while len(done) < count:
                done += await stayer.take(1)
    assert sorted(map(int, done)) == list(range(count))


@pytest.mark.parametrize("how", ["unsubscribe", "disconnect"])
async def test_a_backlog_goes_to_the_next_member_of_that_group_only(gw1, gw2, topic, unique, kind, how):
    group, name, count = f"$share/workers/{topic}", unique(kind), 2_200  # more than an edge buffers
    jobs = [str(number) for number in range(count)]
    async with (
        device(gw1, name, V5, receive_maximum=1) as leaver,
        device(gw2, unique(kind), V5) as successor,
        device(gw2, unique(kind), V5) as bystander,
        raw_connection(gw2, 4) as publisher,
    ):
        await leaver.subscribe(group, 1)
        await bystander.subscribe(f"$share/others/{topic}", 1)
        await publish(publisher, topic, range(count))
        begun = await leaver.next()
        assert await bystander.take(count) == jobs
        await successor.subscribe(group, 1)
        await (leaver.unsubscribe(group) if how == "unsubscribe" else leaver.leave())
        async with asyncio.timeout(60):
            assert sorted(await successor.take(count - 1), key=int) == jobs[1:]
        await publish(publisher, topic, [count])
        assert await bystander.take(1) == [str(count)]
        assert await successor.take(1) == [str(count)]  # Otherwise the group still owes it to a member.
    async with device(gw2, name, V5) as leaver:
        assert await leaver.next() == Publish(topic, b"0", 1, dup=True, packet_id=begun.packet_id)
        assert await leaver.raw.until_pong() == b""


@pytest.mark.parametrize("how", ["disconnect", "alone", "clean start"])
async def test_unsent_qos_2_goes_to_another_member(gw1, gw2, topic, unique, kind, how):
    group, name, count = f"$share/workers/{topic}", unique(kind), 40
    async with (
        device(gw1, name, V5, receive_maximum=1) as leaver,
        device(gw2, unique(kind), V5) as successor,
        raw_connection(gw2, 4) as publisher,
    ):
        await leaver.subscribe(group)
        for number in range(count):
            publisher.send(Publish(topic, b"%d" % number, 2, packet_id=number + 1))
        for _ in range(count):
            assert (await publisher.packet())[0] == 0x50
        begun = await leaver.next()
        if how == "alone":
            await leaver.leave()
        await successor.subscribe(group)
        if how == "disconnect":
            await leaver.leave()
        elif how == "clean start":
            async with device(gw2, name, V5, clean_start=True) as again:
                await again.leave()
        async with asyncio.timeout(60):
            jobs = await successor.take(count - 1)
        assert sorted(map(int, jobs)) == list(range(1, count))
    async with device(gw2, name, V5) as leaver:
        if how != "clean start":
            assert await leaver.next() == Publish(topic, b"0", 2, dup=True, packet_id=begun.packet_id)
        assert await leaver.raw.until_pong() == b""


@pytest.mark.parametrize("qos", [1, 2])
async def test_a_former_member_gets_an_open_delivery_again_at_its_qos(
    connect, gw1, gw2, topic, unique, kind, qos
):
    group, name = f"$share/workers/{topic}", unique(kind)
    async with device(gw1, name, V5) as leaver:
        await leaver.subscribe(group, qos)
        await (await connect(gw2)).publish(topic, "job", 2)
        begun = await leaver.next()
        await leaver.unsubscribe(group)
        await leaver.leave()
    async with device(gw2, name, V5) as leaver:
        assert await leaver.next() == Publish(topic, b"job", qos, dup=True, packet_id=begun.packet_id)
