"""`sluicemq trace` shows a message's path through gateway, Kafka, router and another gateway."""

import asyncio
import contextlib
import json
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from admin.traced_messages import describe_step
from edge.mqtt.properties import NO_PROPERTIES, Properties
from tests.live.conftest import Connecting
from tests.live.peers import within
from tests.live.raw import raw_connection

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(600, func_only=True),
    pytest.mark.only_real("other programs"),
]

STEPS = {"appended", "routed", "sent", "acknowledged"}
Steps = Callable[[], Awaitable[dict[str, Any]]]


@asynccontextmanager
async def tracing(stack: Stack, *wanted: str) -> AsyncIterator[Steps]:
    """Run the command; yields a function that waits for the next step."""
    command = [
        sys.executable,
        "-m",
        "sluicemq",
        "trace",
        "--kafka",
        stack.kafka,
        "--for",
        "10m",
        "--json",
        *wanted,
    ]
    process = await asyncio.create_subprocess_exec(
        *command,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={**os.environ, "PYTHONUNBUFFERED": "1"},
    )
    assert process.stdout is not None
    assert process.stderr is not None
    output, errors = process.stdout, process.stderr
    try:
        assert b"Ctrl-C to stop" in await within(errors.readline())

        async def step() -> dict[str, Any]:
            found: dict[str, Any] = json.loads(await within(output.readline()))
            return found

        yield step
    finally:
        process.terminate()
        await process.communicate()


@pytest.mark.parametrize("is_persistent", [False, True])
async def test_a_trace_follows_a_message_across_gateways(
    stack: Stack, connect: Connecting, gw1: MqttAddress, gw2: MqttAddress, topic: str, is_persistent: bool
) -> None:
    publisher = await connect(gw1)
    properties = Properties(session_expiry_interval=600) if is_persistent else NO_PROPERTIES
    subscriber = await connect(gw2, properties=properties)
    await subscriber.subscribe(f"{topic}/#")
    async with tracing(stack, "--client", subscriber.client_id, "--topic", topic) as step:
        ways: dict[str, dict[str, dict[str, Any]]] = {}
        received: dict[str, dict[str, Any]] = {}
        whole = None
        while whole is None:  # the gateways pick up the trace asynchronously
            await publisher.publish(topic, "not to be seen")
            await subscriber.take()
            with contextlib.suppress(TimeoutError):
                while whole is None:
                    found = await asyncio.wait_for(step(), 2)
                    if found["step"] == "received":
                        received[found["publish"]] = found
                        continue
                    if found["step"] == "routed" and found["filter"] != f"{topic}/#":
                        continue  # another test's subscription to everything has not ended yet
                    # An edge does not learn a message's offset, so its publish id links the steps.
                    key = found.get("publish") if gw1.node.startswith("edge") else found["message"]
                    ways.setdefault(key, {})[found["step"]] = found
                    whole = next((way for way in ways.values() if way.keys() >= STEPS), None)
    assert received[whole["appended"]["publish"]]["node"] == gw1.node
    assert whole["sent"]["node"] == gw2.node
    assert whole["sent"]["client"] == whole["acknowledged"]["client"] == subscriber.client_id
    wrote_to = "tbmq.msg.persisted" if is_persistent else f"tbmq.msg.downlink.basic.{gw2.node}"
    assert whole["routed"]["kafka"]["topic"] == wrote_to
    assert "not to be seen" not in str(ways)


@pytest.mark.parametrize("side", [0, 1])
async def test_a_trace_shows_a_clients_life_and_explain_names_its_mistake(
    stack, connect, gateway_pair, side, client_id, topic
):
    node = gateway_pair[side]
    async with tracing(stack, "--client", client_id) as step:
        coming = asyncio.ensure_future(step())
        while not coming.done():  # until the trace has reached the node
            async with raw_connection(node, 4, client_id):
                await asyncio.wait([coming], timeout=0.5)
        device = await connect(node, client_id=client_id, user_name="ann", password=b"secret", keep_alive=77)
        await device.subscribe(topic.upper(), qos=1)
        explaining = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "sluicemq",
            "explain",
            client_id,
            topic,
            "--kafka",
            stack.kafka,
            stdout=asyncio.subprocess.PIPE,
        )
        said, _ = await within(explaining.communicate())
        assert (
            said.decode()
            == f"No: the client's filter {topic.upper()!r} differs from the topic in upper and lower case.\n"
        )
        await device.publish("$SYS/mine", "secret")
        await device.unsubscribe("other")
        await device.client.disconnect()
        while (first := await step()).get("keep_alive") != 77:
            pass
        steps = [first]
        while steps[-1].get("detail") != "the client sent DISCONNECT":
            steps.append(await step())
    assert "secret" not in json.dumps(steps)
    life = [describe_step(found).removeprefix(f"{node.node}: ").replace(client_id, "D") for found in steps]
    assert life[0] == "CONNECT of D from 127.0.0.1: MQTT 5.0, user ann, clean start, keep alive 77 s"
    assert life[-5:] == [
        "D accepted, with a new session",
        f"SUBSCRIBE of D to {topic.upper()}: granted QoS 1",
        "PUBLISH from D rejected: not_authorized",
        "UNSUBSCRIBE of D from other: it had no such subscription",
        "the connection of D ended: the client sent DISCONNECT",
    ]
