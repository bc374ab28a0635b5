"""Presence through quick reconnects to another node, and through the kill of a gateway."""

import asyncio
import json

from edge.mqtt.properties import Properties
from tests.live.failures.kills import Scene
from tests.live.failures.scenarios.connections import BOUND, SLACK


async def the_last_message_is_true(scene: Scene) -> None:
    """Six clients hop to the gateway that survives, and six to the other. The back end is away during the kill."""
    near, far, edge = scene.near, scene.far, scene.edge
    session = {"client_id": scene.client_id("backend"), "clean_start": False}
    paths = {scene.client_id(f"stays/{number}"): (far, edge, far, near) for number in range(6)}
    paths |= {scene.client_id(f"lost+{number}"): (near, far) for number in range(6)}
    came = {name: [] for name in paths}

    async def hop(name):
        for address in paths[name]:
            await scene.connect(address, client_id=name, user_name="anna")

    async def receive(back_end, count):
        while sum(map(len, came.values())) < count:
            [message] = await back_end.take(1, BOUND + SLACK)
            change = json.loads(message.payload)
            if (changes := came.get(change["client_id"])) is not None and not (
                message.dup and change in changes
            ):
                assert (message.qos, message.retain, change["user"]) == (1, False, "anna")
                changes.append(change)

    back_end = await scene.connect(near, properties=Properties(session_expiry_interval=300), **session)
    await back_end.subscribe("$SYS/clients/+/state", qos=1)
    await asyncio.gather(*map(hop, paths))
    await receive(back_end, 6 * 7 + 6 * 3)
    assert {changes[-1]["state"] for changes in came.values()} == {"online"}
    assert await back_end.publish("$SYS/clients/other/state", "{}") == 0x87
    await back_end.client.disconnect()
    await scene.restart()
    await receive(await scene.connect(near, **session), 6 * 7 + 6 * 4)
    for name, path in paths.items():
        visits = (("online", "new_session"), ("offline", "takenover"))
        expected = [(address.node, *change) for address in path for change in visits][:-1]
        expected += [(far.node, "offline", "node_lost")] * (path[-1] is far)
        assert [(event["node"], event["state"], event["reason"]) for event in came[name]] == expected
