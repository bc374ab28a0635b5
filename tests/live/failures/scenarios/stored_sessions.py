"""The state of a persistent session survives its gateway, and both gateways at once."""

from edge.mqtt.packets import PubComp, Publish, PubRec, PubRel
from tests.live.device import V5, device, publish_all, subscribe_and_leave
from tests.live.failures.conftest import PARTITIONS
from tests.live.failures.kills import Scene
from tests.live.peers import sibling
from tests.live.test_properties import PROPERTIES

FOR_EVER = 0xFFFF_FFFF


async def publish(scene: Scene, topic: str, *payloads: str, qos: int = 1, **fields: object) -> None:
    """Publish from a temporary client, since no connection survives a kill of both gateways."""
    publisher = await scene.connect(scene.near)
    for payload in payloads:
        await publisher.publish(topic, payload, qos, **fields)
    await publisher.client.disconnect()


async def a_session_without_an_end_survives(scene: Scene) -> None:
    """An expiry of 0xFFFFFFFF outlives the gateways, with its subscription and its messages."""
    name = scene.topic
    await subscribe_and_leave(scene.far, name, name, 1, version=V5, session_expiry_interval=FOR_EVER)
    await publish(scene, name, "before")
    await scene.restart()
    await publish(scene, name, "after")
    async with device(scene.far, name, V5, session_expiry_interval=FOR_EVER) as here:
        assert here.session_present
        assert await here.take(2) == ["before", "after"]


async def qos_flows_resume(scene: Scene) -> None:
    """Each QoS flow resumes with its original packet identifier."""
    name = scene.topic
    async with device(scene.far, name) as here:
        await here.subscribe(name)
        await publish(scene, name, "a")
        await publish(scene, name, "b", "c", qos=2)
        a, b, c = [await here.next() for _ in range(3)]
        here.raw.send(PubRec(c.packet_id))
        assert await here.next() == PubRel(c.packet_id)
        await scene.restart()
    async with device(scene.far, name) as here:
        assert here.session_present
        assert await here.next() == PubRel(c.packet_id)
        assert [await here.next(), await here.next()] == [
            Publish(name, b"a", 1, dup=True, packet_id=a.packet_id),
            Publish(name, b"b", 2, dup=True, packet_id=b.packet_id),
        ]


async def queued_messages_keep_their_properties(scene: Scene) -> None:
    """All message properties are preserved."""
    name = scene.topic
    await subscribe_and_leave(scene.far, name, name, version=V5)
    await publish(scene, name, "all of it", qos=2, properties=PROPERTIES)
    await scene.restart()
    async with device(scene.far, name, V5) as here:
        message = await here.next()
        assert (message.payload, message.properties) == (b"all of it", PROPERTIES)


async def an_unsubscribe_holds(scene: Scene) -> None:
    """What was unsubscribed stays so; the control is the filter beside it."""
    name = scene.topic
    removed = f"{name}/removed"
    kept = sibling(removed, f"{name}/kept", PARTITIONS)
    async with device(scene.far, name) as here:
        await here.subscribe(removed, 1)
        await here.subscribe(kept, 1)
        await here.unsubscribe(removed)
        await here.leave()
    await scene.restart()
    await publish(scene, removed, "for nobody")
    await publish(scene, kept, "kept")
    async with device(scene.far, name) as here:
        assert here.session_present
        assert await here.take(1) == ["kept"]
        await publish(scene, removed, "for nobody")
        await publish(scene, kept, "kept too")
        assert await here.take(1) == ["kept too"]


async def an_applications_qos_2_flows_resume_elsewhere(scene: Scene) -> None:
    """I5: its gateway dies after a PUBREC."""
    topic = scene.topic
    publisher = await scene.connect(scene.near)
    client_id = scene.client_id("app")
    async with device(scene.far, client_id) as here:
        await here.subscribe(topic, 2)
        await publish_all(publisher, topic, ["a", "b"], 2)
        a, b = await here.next(), await here.next()
        here.raw.send(PubRec(a.packet_id))
        assert await here.next() == PubRel(a.packet_id)  # the PUBREC is now durable
        await scene.kill()
    async with device(scene.near, client_id) as here:
        assert await here.next() == PubRel(a.packet_id)
        assert await here.next() == Publish(topic, b"b", 2, dup=True, packet_id=b.packet_id)
        here.raw.send(PubComp(a.packet_id))
        here.raw.send(PubRec(b.packet_id))
        assert await here.next() == PubRel(b.packet_id)
        here.raw.send(PubComp(b.packet_id))
        await publisher.publish(topic, "c", 2)
        assert await here.take(1) == ["c"]
