"""An edge's clients stay connected while its coordinators or Kafka restart."""

from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from tests.live.failures.conftest import SECONDS_TO_COME_BACK
from tests.live.failures.kills import Scene


async def clients_notice_only_a_delay(scene: Scene) -> None:
    """A clean and a persistent session get each message once and in order, and no will is published."""
    topic = scene.topic
    publisher = await scene.connect(scene.edge, will=Will(topic, b"false will", 2))
    clean = await scene.connect(scene.edge)
    persistent = await scene.connect(scene.edge, properties=Properties(session_expiry_interval=600))
    for subscriber in (clean, persistent):
        await subscriber.subscribe(topic)
    sent = await scene.publish_across_kill([(publisher, topic, 2)], 50)
    await scene.restart()
    await publisher.publish(topic, "end", 2)
    for subscriber in (clean, persistent):
        assert await subscriber.payloads_until("end", SECONDS_TO_COME_BACK) == sent
    late = await scene.connect(scene.edge)
    await late.subscribe(f"{topic}/late")
    await publisher.publish(f"{topic}/late", "served")
    assert await late.payloads() == ["served"]
