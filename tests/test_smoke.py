"""Each main feature, once through a real stack. tests/live has the details."""

import asyncio
from contextlib import closing

import pytest

import sluicemq.spark as mqtt
from admin.stack.embedded import StackOptions
from edge.mqtt.packets import Will
from sluicemq.contracts.partitioner import partition_of
from sluicemq.stores import open_store
from tests.live.conftest import connect, topic
from tests.live.device import device, numbered, publish_all
from tests.live.integrations import test_session as integrations
from tests.live.peers import eventually
from tests.spark_session import spark_session
from tests.stacks import disposable_stack

__all__ = ["connect", "topic"]

PAYLOADS = numbered("message", 10)


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    options = StackOptions(
        tmp_path_factory.mktemp("stack"),
        gateways=1,
        edges=1,
        partitions=1,
        gateway_settings={"SLUICEMQ_APPLICATION_CLIENTS": "app.*"},
    )
    with disposable_stack(options) as stack:
        yield stack
        assert [part for part in stack.supervisor.names if stack.restarts(part)] == []


@pytest.fixture
def gateway(stack):
    return stack.mqtt[0]


@pytest.fixture
def edge(stack):
    return stack.mqtt[1]


async def queue_for(client_id, gateway, publisher, topic):
    async with device(gateway, client_id) as client:
        await client.subscribe(topic)
        await client.leave()
    await publish_all(publisher, topic, PAYLOADS, qos=2)


@pytest.mark.parametrize("qos", [0, 1, 2])
async def test_clean_sessions_exchange_messages_between_a_gateway_and_an_edge(
    connect, gateway, edge, topic, qos
):
    clients = [await connect(gateway), await connect(edge)]
    for client in clients:
        await client.subscribe(f"{topic}/+")
    for publisher in clients:
        await publish_all(publisher, f"{topic}/a", PAYLOADS, qos)
        for client in clients:
            assert await client.payloads(len(PAYLOADS)) == PAYLOADS


async def test_an_application_resumes_on_another_node(connect, gateway, edge, topic):
    await queue_for("app-reader", gateway, await connect(gateway), topic)
    async with device(edge, "app-reader") as client:
        assert await client.take(len(PAYLOADS)) == PAYLOADS


async def test_a_share_group_divides_its_messages(connect, gateway, edge, topic):
    members = [await connect(gateway), await connect(edge)]
    for member in members:
        await member.subscribe(f"$share/workers/{topic}")
    await publish_all(await connect(gateway), topic, PAYLOADS)
    await eventually(lambda: sum(len(member.inbox) for member in members) >= len(PAYLOADS), "all messages")
    assert sorted(message.payload.decode() for member in members for message in member.inbox) == PAYLOADS
    assert all(member.inbox for member in members)


async def test_a_new_subscriber_gets_the_retained_message(connect, gateway, edge, topic):
    publisher, subscriber = await connect(gateway), await connect(edge)
    for payload in ("old", "new"):
        await publisher.publish(topic, payload, retain=True)
    await subscriber.subscribe(topic)
    [message] = await subscriber.take()
    assert (message.payload, message.retain) == (b"new", True)


async def test_a_lost_connection_publishes_its_will(connect, gateway, edge, topic):
    watcher, mortal = await connect(gateway), await connect(edge, will=Will(topic, b"gone", 1))
    await watcher.subscribe(topic)
    mortal.client.drop()
    assert await watcher.payloads() == ["gone"]


async def test_a_webhook_resumes_after_a_restart(stack, connect, topic, unique, tmp_path):
    await integrations.test_a_restart_repeats_a_message_with_its_id(stack, connect, topic, unique, tmp_path)


async def test_spark_reads_messages_and_publishes_a_result(stack, connect, gateway, tmp_path):
    def report_frost():
        with spark_session(tmp_path) as spark:
            cities = mqtt.read(spark, "city/+city", schema="double", kafka=stack.kafka)
            frost = cities.where("data < 0").selectExpr("'frost/' || city AS topic", "payload")
            mqtt.write(frost, kafka=stack.kafka)

    client = await connect(gateway)
    await client.subscribe("frost/#")
    await client.publish("city/rome", "12")
    await client.publish("city/oslo", "-3")
    await asyncio.to_thread(report_frost)
    [message] = await client.take()
    assert (message.topic, message.payload) == ("frost/oslo", b"-3")


async def test_a_persistent_session_resumes_from_the_store(stack, connect, gateway, edge, topic):
    """Late, because the sink is the last component to start."""
    await queue_for("sleeper", gateway, await connect(edge), topic)
    partition = partition_of(b"sleeper", 4)
    with closing(open_store(stack.store)) as store:

        def stored():
            return [message.value.decode() for message in store.backlog(partition, "sleeper").messages]

        await eventually(lambda: stored() == PAYLOADS, "the sink has stored the queue", 180)
    async with device(edge, "sleeper") as client:
        assert await client.take(len(PAYLOADS)) == PAYLOADS


def test_each_component_has_its_address_and_its_log(stack):
    assert [address.node for address in stack.mqtt] == ["gw1", "edge1"]
    logs = {path.name for path in (stack.data / "logs").iterdir()}
    assert logs == {f"{part}.log" for part in ("edge1", "gw1", "kafka", "router", "sink", "valkey")}
