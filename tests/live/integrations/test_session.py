"""What a gateway does for an integration."""

import asyncio
import json

import pytest

from admin.errors import AdminError
from edge.mqtt.properties import Properties
from sluicemq.contracts.integration_session import POSITION_PROPERTY, client_id, dead_letters_client_id
from sluicemq.contracts.wall_clock import epoch_ms
from tests.edge.integrations.systems import HttpEndpoint, OtherBroker, integrating, url
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.only_real("HTTP")]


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
        endpoint.answer = lambda request: 400 if b"second" in request.body else 200
        async with integrating(tmp_path, stack.mqtt[-1], text):
            [letter] = map(json.loads, await peer.payloads())
    [first] = endpoint.documents()
    assert first == endpoint.documents(503)[0]
    assert first["user_properties"] == [[POSITION_PROPERTY, "forged"]]
    assert began_at <= first["time"] <= letter["time"] <= epoch_ms()
    assert letter["id"] == endpoint.documents(400)[0]["id"] != first["id"]


async def test_large_messages_wait_in_the_session(stack, connect, topic, unique, tmp_path):
    peer = await connect(stack.mqtt[0])
    with HttpEndpoint(lambda _request: 503) as endpoint:
        text = f'[webhook.{unique("large")}]\nfilters = "{topic}"\nurl = "{endpoint.url}"\nformat = "raw"'
        async with integrating(tmp_path, stack.mqtt[1], text) as stats:
            for number in range(50):
                await peer.publish(topic, bytes([number]) * 1_000_000)
            endpoint.answer = lambda _request: 200
            await eventually(lambda: stats.forwarded >= 50, "all messages", 120)
    assert [request.body[0] for request in endpoint.requests if request.status == 200] == list(range(50))


@pytest.mark.parametrize("clean_start", [True, False])
async def test_another_client_cannot_take_the_queue(stack, connect, topic, unique, tmp_path, clean_start):
    name, peer = unique("owned"), await connect(stack.mqtt[0])
    with HttpEndpoint(lambda _request: 503) as endpoint:
        text = f'[webhook.{name}]\nfilters = "{topic}"\nurl = "{endpoint.url}"'

        async def check_refusal():
            for id in client_id(name), dead_letters_client_id(name):
                with pytest.raises(AdminError, match=r"(?i)0x85|client.identifier.not.valid"):
                    await connect(stack.mqtt[0], client_id=id, clean_start=clean_start)

        async with integrating(tmp_path, stack.mqtt[1], text):
            await peer.publish(topic, "kept")
            await check_refusal()
        await check_refusal()
        endpoint.answer = lambda _request: 200
        async with integrating(tmp_path, stack.mqtt[1], text):
            await eventually(endpoint.documents, "the message")


async def test_another_clusters_bridge_keeps_its_default_id(stack, connect, topic, unique, tmp_path):
    peer = await connect(stack.mqtt[0])
    async with OtherBroker("mosquitto", tmp_path) as other:
        await (theirs := await connect(other.address)).subscribe(topic)
        text = f"""[bridge.{unique("in")}]
            url = "{url(stack.mqtt[1])}"
            topics = [{{ filter = "{topic}", direction = "in" }}]"""
        async with integrating(tmp_path, other.address, text):
            pass
        await peer.publish(topic, "queued")
        async with integrating(tmp_path, other.address, text):
            assert await theirs.payloads() == ["queued"]


@pytest.mark.long
async def test_a_topic_behind_several_windows_of_a_refused_one_flows(
    stack, connect, topic, unique, tmp_path, monkeypatch
):
    monkeypatch.setattr("edge.integrations.policy.PATIENCE_SECONDS", 2.0)
    name, numbers = unique("ahead"), [str(number) for number in range(2_500)]
    peer, witness = await connect(stack.mqtt[0]), await connect(stack.mqtt[0])
    await witness.subscribe(f"{topic}/refused", qos=1)
    await peer.subscribe(f"$integrations/{name}/dead-letters", qos=1)
    with HttpEndpoint(lambda request: 500 if b"/refused" in request.body else 200) as endpoint:
        text = f'[webhook.{name}]\nfilters = "{topic}/+"\nurl = "{endpoint.url}"'
        async with integrating(tmp_path, stack.mqtt[1], text):
            pass
        await asyncio.gather(*(peer.publish(f"{topic}/refused", number) for number in numbers))
        # Two topics share no order, so the other one would overtake any that the router has not yet written.
        await witness.take(len(numbers))
        for number in numbers[:5]:
            await peer.publish(f"{topic}/good", number)
        async with integrating(tmp_path, stack.mqtt[1], text):
            assert [
                json.loads(payload)["payload"] for payload in await peer.payloads(len(numbers), 120)
            ] == numbers
            await eventually(
                lambda: len({document["id"] for document in endpoint.documents()}) == 5, "the other topic"
            )
    assert list(dict.fromkeys(document["payload"] for document in endpoint.documents())) == numbers[:5]
