"""Each reason why a client gets nothing is found by the command and by the console, on a gateway and on an edge."""

import asyncio
import json
import subprocess
import sys
import threading
from contextlib import AsyncExitStack, closing
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from admin.stack.embedded import StackOptions
from edge.mqtt.packets import Subscribe, Subscription
from edge.mqtt.properties import Properties
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.admin.topic_states import wait_until
from tests.browser import Visitor
from tests.live.consoles import PASSWORD, USER, administered
from tests.live.peers import Peer
from tests.live.raw import raw_connection
from tests.stacks import disposable_stack
from tools.browser import TIMEOUT_MS

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("fleet"),
    pytest.mark.timeout(900),
    pytest.mark.only_real("a browser"),
]
expect.set_options(timeout=TIMEOUT_MS)

NODES = ("gw1", "edge1")
QUEUE_LIMIT = 5
LOGIN = {"user_name": "fleet", "password": b"right"}
KEPT = Properties(session_expiry_interval=3_600)
HOOKS = """
[[transformations]]
sql = "SELECT topic FROM messages WHERE string(payload) != 'invalid'"
[[rules]]
name = "alarms"
number = 1
sql = "SELECT 'alarm' AS topic, to_json(parse_json(string(payload))) AS payload FROM messages WHERE topic LIKE '%/json'"
"""
CASES = [
    # The client, the topic below its node's name, the QoS, whether it publishes itself, the cause, and its words.
    ("valve", "plant/7/set", 1, False, "subscribed", "Yes: "),
    ("nobody", "plant/7/set", 1, False, "no_session", "no client has a session"),
    ("valve", "some/other/thing/entirely", 1, False, "not_subscribed", "is not subscribed"),
    ("valve", "secret/plans", 1, False, "denied", "was denied"),
    ("valve", "Plant/7/set", 1, False, "case", "upper and lower case"),
    ("valve", "plant/7/set/", 1, False, "slash", "by a slash"),
    ("valve", "plant/7/set/now", 1, False, "level", "lacks the topic's level 'now'"),
    ("valve", "echo", 1, True, "no_local", "No Local"),
    ("valve", "jobs", 1, False, "other_member", "another member"),
    ("valve", "checked", 1, False, "hook", "transformations[0] filters out the topic's latest message"),
    ("sleeper", "wake", 0, False, "offline_qos_0", "QoS 0 is not queued"),
    ("stuck", "work", 1, False, "full_window", "window is full"),
    ("hoarder", "news", 1, False, "full_queue", "queue is full"),
]


@pytest.fixture(scope="module")
def own_stack(tmp_path_factory):
    folder = tmp_path_factory.mktemp("explain")
    (folder / "hooks.toml").write_text(HOOKS)
    url = f"sqlite:///{folder}/identity.db"
    with closing(open_database(url)) as database:
        rules = Rules(publish=("(?deny)+/secret/#", ".*"), subscribe=("(?deny)+/secret/#", ".*"))
        hashed = hash_password(LOGIN["password"])
        StoredCredentials(database).add(
            BasicCredentials(name="fleet", username="fleet", password_hash=hashed, rules=rules)
        )

    (folder / "sink.toml").write_text(f"[sink]\nlimit = {QUEUE_LIMIT}\n")

    def with_short_queues(part):
        configured = {**part.environment, "SLUICEMQ_CONFIG": str(folder / "sink.toml")}
        return replace(part, environment=configured) if part.name == "sink" else part

    options = StackOptions(
        folder / "stack",
        gateways=1,
        edges=1,
        administration=True,
        database=url,
        gateway_settings={"SLUICEMQ_AUTH_PROVIDERS": "basic"},
        router_options=("--hooks", str(folder / "hooks.toml")),
        customize=with_short_queues,
    )
    with disposable_stack(options) as stack:
        yield stack


async def misbehave(address, connections):
    """Put the clients of `CASES` into their states."""
    node = address.node

    async def connect(name, **fields):
        peer = await Peer.connect(address, client_id=f"{name}-{node}", keep_alive=0, **LOGIN, **fields)
        connections.callback(peer.client.drop)
        return peer

    valve, other = await connect("valve"), await connect("other")
    await valve.subscribe(f"{node}/plant/7/set", f"{node}/checked", f"$share/g/{node}/jobs")
    await valve.subscribe(f"{node}/echo", no_local=True)
    assert await valve.client.subscribe(Subscription(f"{node}/secret/#", 1)) == (0x87,)
    assert await valve.publish(f"{node}/secret/<b>x</b>") == 0x87
    await other.subscribe(f"$share/g/{node}/jobs")
    for name, topic in (("sleeper", "wake"), ("hoarder", "news")):
        peer = await connect(name, properties=KEPT)
        await peer.subscribe(f"{node}/{topic}")
        await peer.client.disconnect()
    narrow = Properties(receive_maximum=1)
    stuck = await connections.enter_async_context(
        raw_connection(address, 5, f"stuck-{node}", keep_alive=0, properties=narrow, **LOGIN)
    )
    stuck.send(Subscribe(1, (Subscription(f"{node}/work", 1),)))
    await stuck.packet()
    for topic, payload in (
        ("work", "1"),
        ("work", "2"),
        ("checked", "invalid"),
        ("json", "{}"),
        ("json", "{"),
    ):
        await other.publish(f"{node}/{topic}", payload)
    for _ in range(2 * QUEUE_LIMIT):
        await other.publish(f"{node}/news", "more")
    await other.publish(f"{node}/plant/7/set", "<b>open</b>", retain=True)
    await stuck.packet()
    await valve.take()
    return other


@pytest.fixture(scope="module")
def fleet(own_stack):
    """The clients live in a thread, because Playwright has its own event loop. Yields a function that publishes."""
    loop, connections = asyncio.new_event_loop(), AsyncExitStack()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    def run(coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, loop).result(300)

    try:
        publishers = [run(misbehave(address, connections)) for address in own_stack.mqtt]
        for node in NODES:
            wait_until(
                lambda node=node: (
                    explain(own_stack, f"hoarder-{node}", f"{node}/news")["cause"] == "full_queue"
                )
            )
        yield lambda *message: run(publishers[0].publish(*message))
    finally:
        run(connections.aclose())
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def explain(stack, *arguments):
    command = [sys.executable, "-m", "sluicemq", "explain", "--kafka", stack.kafka, "--json", *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.stdout, done.stderr
    explanation = json.loads(done.stdout)
    assert done.returncode == (explanation["outcome"] == "no")
    return explanation


@pytest.fixture
def ann(browser, own_stack):
    visitor = Visitor(browser, administered(own_stack).url)
    visitor.log_in(USER, PASSWORD)
    yield visitor
    visitor.leave()


@pytest.mark.parametrize("node", NODES)
def test_the_command_names_each_cause(own_stack, node):
    for name, topic, qos, is_publisher, cause, words in CASES:
        publisher = [f"--publisher={name}-{node}"] if is_publisher else []
        explanation = explain(own_stack, f"{name}-{node}", f"{node}/{topic}", f"--qos={qos}", *publisher)
        assert (explanation["cause"], explanation["notes"]) == (cause, []), explanation
        assert words in explanation["sentence"]
    assert explain(own_stack, f"valve-{node}", f"{node}/checked", "--payload=valid")["cause"] == "subscribed"


@pytest.mark.parametrize("node", NODES)
def test_the_route_test_names_each_cause(ann, node):
    for name, topic, qos, is_publisher, _, words in CASES:
        ann.go(f"/route-test?client={name}-{node}&topic={node}/{topic}")
        if not qos:
            ann.page.get_by_label("QoS").click()
            ann.page.get_by_role("option").first.click()
        if is_publisher:
            ann.page.get_by_label("Publisher's client ID").fill(f"{name}-{node}")
        ann.button("Test").click()
        expect(ann.page.locator(".notice").first).to_contain_text(words)


@pytest.mark.parametrize("node", NODES)
def test_a_clients_page_shows_its_traffic_refusals_and_drops(ann, node):
    main = ann.page.locator("#content")
    ann.go(f"/client?id=valve-{node}")
    expect(main).to_contain_text(f"SUBSCRIBE refused{node}/secret/#")
    expect(main).to_contain_text(f"PUBLISH refused{node}/secret/<b>x</b>")
    expect(main).to_contain_text("From the client1 message")
    expect(main).to_contain_text("To the client1 message")
    ann.page.get_by_role("link", name="Trace this client").click()
    expect(ann.page.get_by_label("Client ID")).to_have_value(f"valve-{node}")
    ann.go(f"/client?id=stuck-{node}")
    expect(main).to_contain_text("In flight1 of at most 1Waiting for the window1")
    expect(main).to_contain_text(f"Oldest unacknowledged{node}/work")
    ann.go(f"/client?id=hoarder-{node}")
    expect(main).to_contain_text(f"Messages lost{QUEUE_LIMIT}Queued messages dropped: queue full")


def test_the_hooks_page_counts_effects_and_failures(ann):
    ann.go("/hooks")
    expect(ann.page.get_by_role("status")).to_contain_text("The counts are of the latest")
    expect(ann.row("transformations[0]").locator("[data-label=Dropped]")).to_have_text("2")
    expect(ann.row("rule alarms").locator("[data-label=Added]")).to_have_text("2")
    expect(ann.row("rule alarms")).to_contain_text("2last: MALFORMED_RECORD")


def test_the_topics_page_has_retained_and_live_values(ann, fleet):
    ann.go("/retained")
    expect(ann.row("gw1/plant/7/set")).to_contain_text("<b>open</b>")
    ann.go("/topics?filter=gw1/%23")
    for branch in ("gw1/plant", "gw1/plant/7"):
        ann.button(f"Open: {branch}").click()
    expect(ann.row("gw1/plant/7/set")).to_contain_text("<b>open</b>")
    fleet("gw1/plant/7/level", "<i>42</i>")
    expect(ann.row("gw1/plant/7/level")).to_contain_text("<i>42</i>")
