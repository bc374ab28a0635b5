"""No subscriber gets what has not passed the transformations, and new subscriptions get what hooks produce."""

import asyncio

import pytest

from admin.stack.embedded import StackOptions
from edge.mqtt.packets import Will
from tests.chaos.plan import DERIVED, MOVED
from tests.live.peers import TIMEOUT
from tests.simulation.hooks import DERIVE, MARK, MOVE, REDACT, VALIDATE, hooks_file
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

USUAL = VALIDATE, REDACT, MOVE, DERIVE
PIN, HIDDEN = "pin=4711", "pin=hidden"


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    path = tmp_path_factory.mktemp("hooks") / "hooks.toml"
    path.write_text(hooks_file(*USUAL))
    return path


@pytest.fixture(scope="module")
def stack(file):
    options = StackOptions(
        file.parent / "stack",
        gateways=1,
        edges=1,
        gateway_settings={"SLUICEMQ_SPARKPLUG_AWARE": "true"},
        router_options=("--hooks", str(file)),
    )
    with disposable_stack(options) as stack:
        yield stack


@pytest.fixture
async def publisher(stack, connect):
    return await connect(stack.mqtt[0])


@pytest.fixture
def subscribed(stack, connect):
    """A new client of the edge, whose subscription the router's table lacks."""

    async def subscribe(filter):
        client = await connect(stack.mqtt[1])
        await client.subscribe(filter, qos=1)
        return client

    return subscribe


@pytest.fixture
def retained(subscribed, publisher, topic):
    """What a new subscriber gets under the test's first level, by the rest of the topic."""
    root = topic.removesuffix("x")

    async def read():
        client = await subscribed(f"{root}#")
        await publisher.publish(f"{root}end", "end")
        found = {}
        while (message := (await client.take())[0]).payload[:3] != b"end":
            found[message.topic.removeprefix(root)] = message.payload.decode()
        return found

    return read


@pytest.fixture
async def restart_with(stack, file):
    async def restart(*statements):
        file.write_text(hooks_file(*statements))
        restarts = stack.kill("router")
        await asyncio.to_thread(stack.wait_restarted, "router", restarts)

    yield restart
    await restart(*USUAL)


async def test_the_next_subscriber_gets_the_transformed_value(publisher, subscribed, topic):
    for number in range(5):
        await publisher.publish(topic, f"{number} {PIN}", retain=True)
        [copy] = await (await subscribed(topic)).take()
        assert (copy.payload.decode(), copy.retain) == (f"{number} {HIDDEN}", True)


async def test_a_dropped_message_replaces_nothing_but_a_deletion_always_works(publisher, retained, topic):
    await publisher.publish(topic, "valid", retain=True)
    await publisher.publish(topic, "invalid", retain=True)
    assert await retained() == {"x": "valid"}
    await publisher.publish(topic, "", retain=True)
    assert await retained() == {}


async def test_new_topics_reach_a_new_subscription_in_order(publisher, subscribed, topic):
    for prefix in (MOVED, DERIVED):
        client = await subscribed(f"{topic}/{prefix[0]}")
        await asyncio.gather(*(publisher.publish(f"{prefix}{topic}/{prefix[0]}", str(n)) for n in range(10)))
        assert await client.payloads(10) == list(map(str, range(10)))


async def test_a_value_is_retained_on_its_new_topic_alone(publisher, subscribed, retained, topic):
    watcher = await subscribed(topic)
    await publisher.publish(topic.replace("/", f"/{MOVED}"), PIN, retain=True)
    await watcher.take()
    assert await retained() == {"x": HIDDEN}


async def test_wills_delayed_messages_and_certificates_pass_too(stack, connect, publisher, subscribed, topic):
    birth, will, delayed = f"spBv1.0/{topic.replace('/', '/NBIRTH/')}", f"{topic}/will", f"{topic}/delayed"
    names = f"$sparkplug/certificates/{birth}", will, delayed
    watchers = [await subscribed(name) for name in names]
    await publisher.publish(birth, PIN, qos=0)
    await publisher.publish(f"$delayed/1/{delayed}", PIN, retain=True)
    (await connect(stack.mqtt[1], will=Will(will, PIN.encode(), 1, retain=True))).client.drop()
    for name, watcher in zip(names, watchers, strict=True):
        assert await watcher.payloads() == [HIDDEN]
        assert await (await subscribed(name)).payloads() == [HIDDEN]


async def test_stored_values_follow_the_transformations(publisher, subscribed, retained, restart_with, topic):
    root = topic.removesuffix("x")
    await restart_with()
    for name, payload in (("x", PIN), (f"{MOVED}y", PIN), ("z", "invalid")):
        await publisher.publish(root + name, payload, retain=True)
    assert await retained() == {"x": PIN, f"{MOVED}y": PIN, "z": "invalid"}

    for statements, expected in (
        (USUAL, {"x": HIDDEN, "y": HIDDEN}),
        ((VALIDATE, MARK), {"x": f"{PIN}!", f"{MOVED}y": f"{PIN}!"}),
        ((VALIDATE, REDACT, MARK), {"x": f"{HIDDEN}!", f"{MOVED}y": f"{HIDDEN}!"}),
    ):
        await restart_with(*statements)
        copies = await (await subscribed(f"{root}#")).take(2)
        assert {copy.topic.removeprefix(root): copy.payload.decode() for copy in copies} == expected
        assert await retained() == expected

    await restart_with()
    assert await retained() == expected | {"z": "invalid"}


async def test_without_a_router_a_value_waits(stack, publisher, subscribed, topic):
    await publisher.publish(topic, "before", retain=True)
    await (await subscribed(topic)).take()
    stack.pause("router")
    try:
        await publisher.publish(topic, PIN, retain=True)
        subscribing = asyncio.ensure_future(subscribed(topic))
        await asyncio.wait([subscribing], timeout=5)
        assert not subscribing.done()
    finally:
        stack.resume("router")
    assert await (await subscribing).payloads(1, TIMEOUT) == [HIDDEN]
