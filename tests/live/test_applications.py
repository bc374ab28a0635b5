"""APPLICATION clients across gateways; the stack treats client ids `app…` as applications."""

from collections.abc import Callable

import pytest
from confluent_kafka.admin import AdminClient

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubComp, Publish, PubRec, PubRel
from sluicemq.contracts.application_shares import consumer_group, share_target
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.topics import create_topics, list_topics
from tests.live.conftest import Connecting
from tests.live.device import V3_1_1, V5, device, numbered, publish_all, subscribe_and_leave
from tests.live.peers import Peer, eventually
from tests.live.test_shared import PERSISTENT, taken, together
from tests.new_topics import await_leaders
from tests.topic_records import committed_records

pytestmark = pytest.mark.integration


@pytest.fixture(params=["plain", "hashed"])
def client_id(unique: Callable[[str], str], request: pytest.FixtureRequest) -> str:
    """A unique client id, with and without characters that are invalid in a Kafka topic name."""
    name = unique("app")
    return name if request.param == "hashed" else name.replace("-", "x")


@pytest.mark.parametrize("version", [V3_1_1, V5])
@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.also_real
async def test_queued_messages_are_delivered_on_reconnect(
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    client_id: str,
    version: int,
    qos: int,
) -> None:
    publisher = await connect(gw1)
    async with device(gw2, client_id, version) as here:
        assert not here.session_present
        await here.subscribe(topic)
        await publish_all(publisher, topic, numbered("live", 20), qos)
        assert await here.take(20) == numbered("live", 20)
        await here.leave()
    await publish_all(publisher, topic, numbered("away", 200), qos)
    async with device(gw1, client_id, version) as here:
        assert here.session_present
        assert await here.take(200) == numbered("away", 200)
        await publish_all(publisher, topic, numbered("back", 5), qos)
        assert await here.take(5) == numbered("back", 5)


async def test_qos_flows_resume_after_a_lost_connection(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    async with device(gw1, client_id) as here:
        await here.subscribe(topic)
        await publisher.publish(topic, "a", 1)
        a = await here.next()
        await publisher.publish(topic, "c", 2)
        c = await here.next()
        here.raw.send(PubRec(c.packet_id))
        assert await here.next() == PubRel(c.packet_id)
    for address in (gw2, gw1):  # the same packets on whichever gateway it reconnects to
        async with device(address, client_id) as here:
            assert await here.next() == PubRel(c.packet_id)
            assert await here.next() == Publish(topic, b"a", 1, dup=True, packet_id=a.packet_id)
    async with device(gw2, client_id) as here:
        assert await here.next() == PubRel(c.packet_id)
        here.raw.send(PubComp(c.packet_id))
        assert await here.take(1) == ["a"]


async def test_a_clean_start_discards_the_session(
    connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    await subscribe_and_leave(gw1, client_id, topic, 1)
    await publish_all(publisher, topic, numbered("lost", 3))
    async with device(gw2, client_id, clean_start=True) as here:
        assert not here.session_present
        await here.leave()
    async with device(gw1, client_id) as here:
        await here.subscribe(topic, 1)
        await publish_all(publisher, topic, numbered("kept", 3))
        assert await here.take(3) == numbered("kept", 3)


async def test_a_clean_session_gets_no_kafka_topic(
    stack: Stack, connect: Connecting, gw1: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    here = await connect(gw1, client_id=client_id)
    await here.subscribe(topic)
    await publisher.publish(topic, "direct", 2)
    assert await here.payloads(1) == ["direct"]
    assert KafkaTopics().application(client_id) not in list_topics(stack.kafka)


async def test_messages_are_stored_in_the_application_topic(
    stack: Stack, connect: Connecting, gw1: MqttAddress, topic: str, client_id: str
) -> None:
    publisher = await connect(gw1)
    async with device(gw1, client_id) as here:
        await here.subscribe(topic, 1)
        await publisher.publish(topic, "mine", 1)
        assert await here.take(1) == ["mine"]
    records = committed_records(stack.kafka, KafkaTopics().application(client_id))
    assert b"mine" in [record.value() for record in records]


@pytest.mark.also_real
async def test_applications_share_a_subscription(
    stack: Stack,
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    unique: Callable[[str], str],
) -> None:
    """Each message goes to one member; while all are offline, it is queued for the first to reconnect."""
    first_level = topic.partition("/")[0]
    entity = KafkaTopics().of_application_share(f"{first_level}/+")
    create_topics(stack.kafka, [entity])
    await_leaders(stack.kafka, [entity])
    publisher: Peer = await connect(gw1)
    names = [unique("app") for _ in range(3)]

    async def publish(begin: int, end: int) -> list[str]:
        for number in range(begin, end):
            await publisher.publish(f"{first_level}/{number}", str(number), 1)
        return [str(number) for number in range(begin, end)]

    async def member(at: MqttAddress, client_id: str) -> Peer:
        peer: Peer = await connect(at, client_id=client_id, clean_start=False, properties=PERSISTENT)
        return peer

    members = [await member(at, name) for at, name in zip((gw1, gw1, gw2), names, strict=True)]
    for connected in members:
        await connected.subscribe(f"$share/workers/{first_level}/+")
    sent = await publish(0, 100)
    got = await taken(members, 100)
    assert together(got) == sent
    for connected in members:
        await connected.client.disconnect()
    # DISCONNECT has no acknowledgement, and a member is chosen until its leave reaches the coordinator.
    admin = AdminClient({"bootstrap.servers": stack.kafka})
    group = consumer_group(KafkaTopics().prefix, "workers", share_target(f"{first_level}/+"))
    await eventually(
        lambda: not admin.describe_consumer_groups([group])[group].result().members, "all members have left"
    )
    away = await publish(100, 150)
    back = await member(gw2, names[0])
    assert sorted(await back.payloads(50), key=int) == away
    live = await publish(150, 155)
    assert sorted(await back.payloads(5), key=int) == live
