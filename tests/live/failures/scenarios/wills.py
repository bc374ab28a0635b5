"""I8: a gateway is killed, and another one publishes its clients' wills, each once and at its time."""

import asyncio

from edge.client import ConnectionLostError
from edge.mqtt.packets import Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from tests.live.failures.kills import Scene
from tests.live.failures.scenarios.connections import BOUND, SLACK
from tests.live.peers import Peer, within
from tests.live.test_wills import SAID


async def another_gateway_publishes_the_wills(scene: Scene) -> None:
    """The wills share a topic, so a final message proves that there was no duplicate and no cancelled will."""
    topic = scene.topic

    async def dying(
        payload: str, expiry: int | None = None, delay: int | None = None, retain: bool = False
    ) -> Peer:
        """A client of the gateway that is to be killed."""
        will = Will(topic, payload.encode(), 1, retain, Properties(will_delay_interval=delay))
        properties = Properties(session_expiry_interval=expiry)
        return await scene.connect(scene.far, will=will, clean_start=False, properties=properties)

    watcher = await scene.connect(scene.near)
    await watcher.subscribe(topic, qos=2, retain_as_published=True)
    await scene.connect(scene.far, ProtocolVersion.V3_1_1, will=Will(topic, b"3.1.1", 2))
    await scene.connect(scene.far, will=Will(topic, b"said", 2, properties=SAID))
    await dying("plain")
    await dying("retained", retain=True)
    await dying("persistent", expiry=300)
    await dying("large" + "." * 60_000)
    await dying("expires", expiry=1, delay=100)
    await dying("delayed", expiry=300, delay=4)
    resumed = await dying("resumed", expiry=300, delay=2)
    leaving = await dying("left in peace")
    await leaving.client.disconnect()
    # Accepted once the owner has seen the disconnect.
    await scene.connect(scene.near, client_id=leaving.client_id)
    await scene.kill()
    back = await scene.connect(
        scene.near,
        client_id=resumed.client_id,
        clean_start=False,
        properties=Properties(session_expiry_interval=300),
    )
    assert back.client.connected.result().session_present
    came = await watcher.take(8)
    payloads = [message.payload.decode().rstrip(".") for message in came]
    at_once = ["3.1.1", "large", "persistent", "plain", "retained", "said"]
    assert sorted(payloads) == sorted([*at_once, "expires", "delayed"])
    assert [message.retain for message in came] == [payload == "retained" for payload in payloads]
    [said] = [message for message in came if message.payload == b"said"]
    assert said.qos == 2
    assert said.properties.user_properties == SAID.user_properties
    assert said.properties.correlation_data == SAID.correlation_data
    assert (said.properties.content_type, said.properties.response_topic) == ("text/plain", "r")
    assert 590 < (said.properties.message_expiry_interval or 0) <= 600
    await scene.restart()
    await back.publish(topic, "end")
    assert await watcher.payloads_until("end") == []
    await watcher.publish(topic, b"", retain=True)


async def in_flight_wills_are_published_once(scene: Scene) -> None:
    """The gateway dies amid a series of lost connections, having published only some of their wills."""
    topic = scene.topic
    watcher = await scene.connect(scene.near)
    await watcher.subscribe(topic, qos=1)
    peers = await asyncio.gather(
        *(scene.connect(scene.far, will=Will(topic, b"%d" % number, 1)) for number in range(60))
    )
    for number, peer in enumerate(peers):
        peer.client.drop()
        if number % 5 == 0:
            await asyncio.sleep(0)  # spreads them over several batches
    await within(watcher.wait_for(1))
    await scene.kill()
    came = await watcher.payloads(60)
    assert sorted(map(int, came)) == list(range(60))
    await scene.restart()
    await watcher.publish(topic, "end")
    assert await watcher.payloads_until("end") == []


async def takeovers_publish_each_will_once(scene: Scene) -> None:
    """Clients take over their own connections on the surviving gateway, while the owner of some of them is dead."""
    topic = scene.topic
    watcher = await scene.connect(scene.near)
    await watcher.subscribe(topic, qos=1)
    superseded: list[str] = []
    unanswered: list[str] = []  # without a CONNACK, a will may or may not be published

    async def hop(name: str) -> Peer:
        accepted: dict[str, Peer] = {}
        for payload in (f"{name} {round}" for round in range(4)):
            try:
                will = Will(topic, payload.encode(), 1)
                accepted[payload] = await scene.connect(scene.near, client_id=name, will=will)
            except ConnectionLostError:
                unanswered.append(payload)
        _, last = accepted.popitem()
        superseded.extend(accepted)
        return last

    await scene.kill()
    hopping = [hop(scene.client_id(f"hop{number}")) for number in range(40)]
    for peer in await within(asyncio.gather(*hopping), BOUND + SLACK + 60.0):
        await within(peer.client.ping())
    await scene.restart()
    await watcher.publish(topic, "end")
    came = await watcher.payloads_until("end")
    assert superseded
    assert len(came) == len(set(came))
    assert set(came) - set(unanswered) == set(superseded)
