"""What a gateway does for an integration."""

import json

import pytest

from contracts.integration_session import POSITION_PROPERTY
from contracts.wall_clock import epoch_ms
from edge.mqtt.properties import Properties
from tests.edge.integrations.systems import HttpEndpoint, integrating
from tests.live.peers import eventually

pytestmark = pytest.mark.integration


async def test_a_restart_repeats_a_message_with_its_id(stack, connect, topic, unique, tmp_path):
    name, peer, began_at = unique("hook"), await connect(stack.mqtt[0]), epoch_ms()
    await peer.subscribe(f"$integrations/{name}/dead-letters")
    forged = Properties(user_properties=((POSITION_PROPERTY, "forged"),))
    with HttpEndpoint(lambda _request: 503) as endpoint:
        text = f'[webhook.{name}]\nfilters = "{topic}"\nurl = "{endpoint.url}"'
        async with integrating(tmp_path, stack.mqtt[1], text):
            await peer.publish(topic, "first", 2, properties=forged)
            await eventually(lambda: endpoint.requests, "the first attempt")
        await peer.publish(topic, "second")
        endpoint.answer = lambda request: 404 if b"second" in request.body else 200
        async with integrating(tmp_path, stack.mqtt[-1], text):
            [letter] = map(json.loads, await peer.payloads())
    [first] = endpoint.documents()
    assert first == endpoint.documents(503)[0]
    assert first["user_properties"] == [[POSITION_PROPERTY, "forged"]]
    assert began_at <= first["time"] <= letter["time"] <= epoch_ms()
    assert letter["id"] == endpoint.documents(404)[0]["id"] != first["id"]


async def test_large_messages_wait_in_the_session(stack, connect, topic, unique, tmp_path):
    peer = await connect(stack.mqtt[0])
    with HttpEndpoint(lambda _request: 503) as endpoint:
        text = f'[webhook.{unique("large")}]\nfilters = "{topic}"\nurl = "{endpoint.url}"\nformat = "raw"'
        async with integrating(tmp_path, stack.mqtt[1], text) as stats:
            for number in range(50):
                await peer.publish(topic, bytes([number]) * 1_000_000)
            endpoint.answer = lambda _request: 200
            await eventually(lambda: stats.forwarded >= 50, "all messages", 120)
    assert [one.body[0] for one in endpoint.requests if one.status == 200] == list(range(50))
