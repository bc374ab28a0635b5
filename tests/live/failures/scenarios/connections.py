"""I7: who stays connected, and who can connect, when a gateway or Kafka is killed."""

import asyncio

from tests.live.failures.kills import Scene
from tests.live.peers import within

BOUND = 6.0 + 3.0
"""Seconds until a killed gateway's clients can connect elsewhere: the session timeout plus a margin."""
SLACK = 30.0
"""Extra seconds for a busy test machine. A real failure would block the clients forever."""


async def clients_reconnect_elsewhere(scene: Scene) -> None:
    lost = [await scene.connect(scene.far) for _ in range(20)]
    await scene.kill()
    back = await within(
        asyncio.gather(*(scene.connect(scene.near, client_id=peer.client_id) for peer in lost)), BOUND + SLACK
    )
    for peer in back:
        await within(peer.client.ping())
    await scene.restart()
    for peer in back:
        await within(peer.client.ping())  # unaffected by the node's new incarnation


async def a_storm_of_connects_is_answered(scene: Scene) -> None:
    """An owner dies, and the surviving gateway answers each CONNECT once and in time."""
    storm = []

    async def begin_connects(count: int) -> None:
        for _ in range(count):
            await asyncio.sleep(0.005)  # paced so that the kill happens during connects
            storm.append(asyncio.ensure_future(scene.connect(scene.near)))

    await begin_connects(150)
    await scene.kill()
    async with asyncio.timeout(BOUND + SLACK):
        await begin_connects(150)
        peers = await asyncio.gather(*storm)
    for peer in peers:
        await within(peer.client.ping())


async def connected_clients_stay(scene: Scene) -> None:
    """After a Kafka kill the owners' consumer group rebalances, and no node is declared lost."""
    peers = [await scene.connect(address) for address in scene.stack.mqtt for _ in range(5)]
    await scene.restart()
    for address in scene.stack.mqtt:
        await within(scene.connect(address))
    for peer in peers:
        await within(peer.client.ping())
        assert not peer.client.ended.done()
