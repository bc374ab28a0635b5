"""I11: applications come and go without affecting the router."""

from collections.abc import Callable

import pytest
from confluent_kafka.admin import AdminClient

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import PubAck, Publish
from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.edge.mqtt.test_reading import read_all
from tests.live.conftest import Connecting
from tests.live.device import device, numbered, publish_all
from tests.live.peers import eventually

pytestmark = [pytest.mark.system, pytest.mark.timeout(360, func_only=True)]


@pytest.mark.also_real
async def test_removing_an_application_does_not_affect_other_subscribers(
    stack: Stack,
    connect: Connecting,
    gw1: MqttAddress,
    gw2: MqttAddress,
    topic: str,
    unique: Callable[[str], str],
) -> None:
    publisher, other = await connect(gw1), await connect(gw2)
    await other.subscribe(topic, qos=1)
    client_id = unique("app")
    async with device(gw2, client_id) as here:
        await here.subscribe(topic, 1)
        await publish_all(publisher, topic, numbered("with", 5))
        assert await here.take(5) == numbered("with", 5)
        await here.leave()
    restarts = stack.restarts("router")
    async with device(gw1, client_id, clean_start=True, version=5, session_expiry_interval=0):
        pass
    name, admin = KafkaTopics().application(client_id), AdminClient({"bootstrap.servers": stack.kafka})
    await eventually(lambda: name not in admin.list_topics(timeout=10).topics, f"{name} is removed", 180.0)
    await publish_all(publisher, topic, numbered("without", 20))
    wanted = numbered("with", 5) + numbered("without", 20)
    assert await other.payloads(len(wanted), 180.0) == wanted
    assert stack.restarts("router") == restarts
    async with device(gw2, client_id) as here:  # it misses nothing after reconnecting
        await here.subscribe(topic, 1)
        await publish_all(publisher, topic, numbered("again", 20))
        # This needs the router's next generation, which starts slowly on a busy machine.
        [first] = read_all([await here.raw.packet(180.0)], here.raw.version)
        assert isinstance(first, Publish)
        here.raw.send(PubAck(first.packet_id))
        assert [first.payload.decode(), *await here.take(19)] == numbered("again", 20)
