"""A killed gateway restarts on its port and loses its clients' subscriptions, without affecting other clients."""

import asyncio

from edge.mqtt.packets import Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.subscription_record import encode_key
from tests.live.failures.conftest import PARTITIONS
from tests.live.failures.kills import Scene
from tests.live.peers import check_all_since, eventually, sibling, within
from tests.topic_records import values_of


async def subscriptions_end_with_the_gateway(scene: Scene) -> None:
    topic = scene.topic
    publisher, bystander = await scene.connect(scene.near), await scene.connect(scene.near)
    lost = await scene.connect(scene.far)
    for peer in (bystander, lost):
        await peer.subscribe(topic, qos=1)
    await scene.kill()
    await within(lost.client.ended)
    await publisher.publish(topic, "while it is away")
    assert await bystander.payloads() == ["while it is away"]
    await scene.restart()
    back = await scene.connect(scene.far, client_id=lost.client_id)
    fence = sibling(topic, f"{topic}/fence", PARTITIONS)
    await back.subscribe(fence, qos=1)
    await publisher.publish(topic, "for nobody there")
    await publisher.publish(fence, "fence")
    assert await back.payloads() == ["fence"]
    await back.subscribe(topic, qos=1)
    await publisher.publish(topic, "again")
    assert await back.payloads() == ["again"]
    assert await bystander.payloads(2) == ["for nobody there", "again"]


async def subscriptions_are_tombstoned(scene: Scene) -> None:
    topic = scene.topic
    lost = await scene.connect(scene.far)
    await lost.subscribe(topic, qos=1)
    subscription = scene.stack.kafka, scene.stack.topics.subscriptions, encode_key(lost.client_id, topic)
    assert values_of(*subscription)[-1]
    await scene.restart()
    await eventually(lambda: values_of(*subscription)[-1] is None, "the tombstone is written")


async def a_reconnected_subscriber_gets_everything_after_its_suback(scene: Scene) -> None:
    """From its new SUBACK on it gets everything, in order, once."""
    topic = scene.topic
    publisher, first = await scene.connect(scene.near), await scene.connect(scene.far)
    await first.subscribe(topic, qos=1)
    published = 0
    stopping = asyncio.Event()

    async def publish_until_told() -> None:
        nonlocal published
        while not stopping.is_set():
            await publisher.publish(topic, str(published))
            published += 1

    publishing = asyncio.create_task(publish_until_told())
    assert (await first.payloads(20))[-1] == "19"
    await scene.kill()
    await within(first.client.ended)
    await scene.restart()
    second = await scene.connect(scene.far, client_id=first.client_id)
    await second.subscribe(topic, qos=1)
    since = published + 1  # the message in flight may predate the SUBACK
    came: list[int] = []
    while not came or came[-1] < since + 200:
        came += map(int, await second.payloads())
    stopping.set()
    await publishing
    await publisher.publish(topic, "end")
    came += map(int, await second.payloads_until("end"))
    check_all_since(came, since, published)


async def exclusive_filters_of_clean_sessions_are_freed(scene: Scene) -> None:
    """A persistent session keeps its subscription, whichever gateway the client reconnects to."""
    topic = scene.topic
    persistent = Properties(session_expiry_interval=600)
    clean, kept = await scene.connect(scene.far), await scene.connect(scene.far, properties=persistent)
    other, free, held = (
        await scene.connect(scene.near),
        f"$exclusive/{topic}/free",
        f"$exclusive/{topic}/held",
    )
    await clean.subscribe(free, qos=1)
    await kept.subscribe(held, qos=1)
    await scene.kill()
    while await within(other.client.subscribe(Subscription(free, 1))) != (1,):
        pass
    back = await scene.connect(scene.near, client_id=kept.client_id, clean_start=False, properties=persistent)
    assert await within(other.client.subscribe(Subscription(held, 1))) == (ReasonCode.QUOTA_EXCEEDED,)
    await other.publish(f"{topic}/held", "for its holder")
    assert await back.payloads() == ["for its holder"]
