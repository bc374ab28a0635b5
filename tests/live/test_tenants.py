"""Tenants, retained births and single sign-on on a real stack, beginning with the manual's recipes."""

import asyncio
import json
import os
import shlex
import subprocess
import sys
import threading
import time
from contextlib import closing
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import product
from pathlib import Path

import httpx
import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from playwright.sync_api import expect

from admin.stack.embedded import StackOptions
from edge.client import ConnectionLostError
from edge.mqtt.packets import Subscription, Will
from edge.mqtt.properties import Properties
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.live.peers import V3_1_1, V5, within
from tests.recipes import block_with
from tests.stacks import disposable_stack
from tools.browser import TIMEOUT_MS, wait_ready

pytestmark = [pytest.mark.system, pytest.mark.timeout(600), pytest.mark.only_real("other programs")]
expect.set_options(timeout=TIMEOUT_MS)

KEPT = {"clean_start": False, "properties": Properties(session_expiry_interval=600)}
KEY = rsa.generate_private_key(65_537, 2_048)


@pytest.fixture(scope="module")
def key_set_url():
    body = json.dumps({"keys": [jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key(), as_dict=True)]}).encode()

    class Keys(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Keys) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/jwks.json"
        server.shutdown()


@pytest.fixture(scope="module")
def shared(tmp_path_factory, key_set_url):
    """Nobody else has this stack. Clients without a name are outside any tenant."""
    folder = tmp_path_factory.mktemp("tenants")
    url = f"sqlite:///{folder}/identity.db"
    with closing(open_database(url)) as database:
        StoredCredentials(database).add(BasicCredentials(name="anonymous-clients", all_tenants=True))
    recipe = block_with("administration.md", "SLUICEMQ_SSO_ISSUER").replace(
        "https://login.example/jwks.json", key_set_url
    )
    sign_on = dict(word.split("=", 1) for word in shlex.split(recipe) if word != "export")
    options = StackOptions(
        folder / "stack",
        gateways=1,
        edges=1,
        administration=True,
        database=url,
        gateway_settings={
            "SLUICEMQ_AUTH_PROVIDERS": "basic,anonymous",
            "SLUICEMQ_PRESENCE": "true",
            "SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS": "true",
            "SLUICEMQ_SPARKPLUG_AWARE": "true",
            "SLUICEMQ_AUTO_SUBSCRIBE": '[{"filter": "auto/${clientid}", "qos": 1}]',
        },
        customize=lambda part: replace(part, environment={**part.environment, **sign_on}),
    )
    with disposable_stack(options) as stack:
        yield stack


@pytest.fixture
def stored(shared):
    with closing(open_database(shared.administration.database)) as database:
        yield StoredCredentials(database)


@pytest.fixture
def tenant(stored, unique):
    """Makes a tenant, and returns its mount point, which is also its user name."""

    def tenant(**fields):
        name = unique("t")
        stored.add(BasicCredentials(**{"name": name, "username": name, "mount_point": name} | fields))
        return name

    return tenant


def run(stack, script):
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "SLUICEMQ_DATABASE": stack.administration.database,
        "TB_KAFKA_SERVERS": stack.kafka,
    }
    command = ["bash", "-ec", script.replace("-p 1883", f"-p {stack.mqtt[0].port}")]
    finished = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300)
    assert finished.returncode == 0, finished.stderr
    return finished.stdout


def signed_on(*groups):
    claims = {"iss": "https://login.example/", "aud": "sluicemq", "exp": time.time() + 600, "groups": groups}
    token = jwt.encode(claims | {"email": "ann@example.com"}, jwt.Key.load(KEY, "RS256"))
    return {"Authorization": f"Bearer {token}"}


def test_the_recipes_of_two_customers(shared):
    own, *of_all = run(shared, block_with("tenants.md", "globex-fleet")).splitlines()
    assert (own, sorted(of_all)) == ("plant/temp 21", ["acme/plant/temp 21", "globex/plant/temp 35"])
    listed = run(shared, block_with("tenants.md", "tenants limit"))
    assert "globex" in listed
    assert "retained messages 5000" in " ".join(listed.split())
    status = json.loads(run(shared, "sluicemq status --tenant acme --json"))["tenant"]
    assert (status["retained"], status["limits"]["sessions"]) == (1, 1_000)
    publish = "mosquitto_pub -p 1883 -u initech -P initech-secret -t t -m x -q 1 -i"
    # The recipe is for a cluster without tenants.
    add = block_with("tenants.md", "--client-id-prefix").replace(
        "--client-id-prefix", "--all-tenants --client-id-prefix"
    )
    run(
        shared,
        f"{add} {publish} initech-1; {publish} sensor-1 || exit 0; exit 1",
    )


@pytest.mark.parametrize("version", [V3_1_1, V5])
async def test_the_same_ids_and_topics_do_not_meet(shared, connect, tenant, version):
    gateway, edge = shared.mqtt
    rules = Rules(subscribe=(".*", "(?filter)$SYS/clients/+/state"))
    names, tenants = (tenant(rules=rules), tenant(rules=rules)), {}
    outside = await connect(gateway)
    await outside.subscribe(*(f"{name}/#" for name in names), qos=1)
    for name, (near, far) in zip(names, ((gateway, edge), (edge, gateway)), strict=True):
        watcher = await connect(near, V5, "watcher", user_name=name, **KEPT)
        await watcher.subscribe("#", "$share/g/$jobs", "$exclusive/$lock", "$SYS/clients/device/state", qos=1)
        assert await watcher.client.subscribe(Subscription("$SYS/brokers/#", 1)) == (0x87,)
        device = await connect(far, version, "device", user_name=name, will=Will("will", name.encode(), 1))
        tenants[name] = watcher, device
    for name, (_, device) in tenants.items():
        for topic in "plain", "$jobs", "$lock", "$unwanted", "$delayed/1/late", "auto/device":
            await device.publish(topic, name)
        assert [(message.topic, message.payload) for message in await device.take()] == [
            ("auto/device", name.encode())
        ]
        device.client.drop()
    for name, (watcher, _) in tenants.items():
        received = await watcher.take(8)
        presence = [json.loads(message.payload) for message in received if message.topic.startswith("$SYS")]
        assert [(change["client_id"], change["user"]) for change in presence] == [("device", name)] * 2
        others = [
            (message.topic, message.payload) for message in received if not message.topic.startswith("$SYS")
        ]
        assert sorted(others) == [
            (topic, name.encode()) for topic in ("$jobs", "$lock", "auto/device", "late", "plain", "will")
        ]
        assert not watcher.client.ended.done()
    assert sorted(message.topic for message in await outside.take(8)) == sorted(
        f"{name}/{topic}" for name in names for topic in ("auto/device", "late", "plain", "will")
    )


async def test_a_backend_outside_and_a_device_answer_each_other(shared, connect, tenant):
    name = tenant(rules=Rules(("(?filter)replies/#", "(?filter)ask"), ("(?filter)cmd/#",)))
    backend, device = await connect(shared.mqtt[0]), await connect(shared.mqtt[1], V5, "", user_name=name)
    assert device.client.connected.result().properties.assigned_client_identifier.startswith("auto-")
    await backend.subscribe("+/ask")
    await device.subscribe("cmd/#")
    assert await device.client.subscribe(Subscription(f"{name}/cmd/#", 1)) == (0x87,)
    for size in 10, 100_000:
        await device.publish("ask", "x" * size, properties=Properties(response_topic="cmd/answer"))
        [question] = await backend.take()
        assert question.properties.response_topic == f"{name}/cmd/answer"
        reply_to = Properties(response_topic=f"{name}/replies/1")
        await backend.publish(question.properties.response_topic, question.payload, properties=reply_to)
        [answer] = await device.take()
        assert (answer.topic, answer.properties.response_topic, len(answer.payload)) == (
            "cmd/answer",
            "replies/1",
            size,
        )
    assert await device.publish("replies/" + "x" * 65_525) == 0x90
    assert await device.client.subscribe(Subscription("cmd/" + "x" * 65_529, 1)) == (0x8F,)
    with pytest.raises(ConnectionLostError):
        await connect(shared.mqtt[0], V5, f"$tenant:{name}:device")


async def test_a_session_stays_with_its_old_mount_point(shared, connect, tenant, stored):
    name, outside = tenant(), await connect(shared.mqtt[0])
    device = await connect(shared.mqtt[1], V5, "device", user_name=name, **KEPT)
    await device.subscribe("cmd", qos=1)
    for mount_point, is_present in (f"{name}-new", False), (name, True):
        await asyncio.to_thread(
            run, shared, f"sluicemq credentials confine {name} --mount-point {mount_point}"
        )
        assert await within(device.client.ended) == 0x98
        await outside.publish(f"{name}/cmd", mount_point)
        device = await connect(shared.mqtt[1], V5, "device", user_name=name, **KEPT)
        assert device.client.connected.result().session_present == is_present
    assert await device.payloads(2) == [f"{name}-new", name]
    assert stored.get(name).mount_point == name


async def test_a_session_stays_with_its_login_until_it_is_handed_over(shared, connect, tenant, client_id):
    name = tenant()
    old, new = (
        tenant(mount_point=name, rules=Rules(None, (f"(?filter){filter}",)))
        for filter in ("door/#", "door/state")
    )
    in_cluster = f"$tenant:{name}:{client_id}"
    backend = await connect(shared.mqtt[0], V5, "backend", user_name=name)
    device = await connect(shared.mqtt[1], V5, client_id, user_name=old, **KEPT)
    await device.subscribe("door/code", qos=1)
    await device.subscribe("door/state", qos=1)
    for node, clean_start in product(shared.mqtt, (False, True)):
        with pytest.raises(ConnectionLostError, match="0x87"):
            await connect(node, V5, client_id, user_name=new, **KEPT | {"clean_start": clean_start})
    await backend.publish("door/state", "shut")
    assert await device.payloads() == ["shut"]
    await device.client.ping()
    device.client.ignore()
    await backend.publish("door/code", "4711")
    await backend.publish("door/state", "open")

    said = await asyncio.to_thread(run, shared, f"sluicemq explain '{in_cluster}' {name}/door/state")
    assert f"belongs to the login 'basic:{old}', so a CONNECT by the login 'basic:{new}'" in said
    listed = await asyncio.to_thread(run, shared, f"sluicemq unauthorized list --json --search {client_id}")
    assert f"another login than 'basic:{new}'" in listed
    recipe = block_with("authentication.md", "sessions hand-over").replace("kafka:9092", shared.kafka)
    script = recipe.replace("basic:fleet-2026", f"basic:{old}").replace("basic:fleet-2027", f"basic:{new}")
    assert "Handed 1 session over" in await asyncio.to_thread(run, shared, f"{script}\nsluicemq audit list")
    heir = await connect(shared.mqtt[1], V5, client_id, user_name=new, **KEPT)
    assert await heir.payloads_until("open") == []  # not the code, which its rules exclude
    with pytest.raises(ConnectionLostError, match="0x87"):
        await connect(shared.mqtt[0], V5, client_id, user_name=old, **KEPT)


async def test_births_are_retained_as_sparkplug_prescribes(shared, connect, tenant):
    """[tck-id-conformance-mqtt-aware-store], and the statements on topics and RETAIN for NBIRTH and DBIRTH."""
    births = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/DBIRTH/n/d"
    others = (
        "spBv1.0/g/NDATA/n",
        "spBv1.0/g/NDEATH/n",
        "spBv1.0/g/NBIRTH/n/d",
        "spBv1.0/g/DBIRTH/n",
        "spBv1.0/STATE/h",
    )
    for address, user_name in zip(shared.mqtt, (None, tenant()), strict=True):
        node, early = [await connect(address, user_name=user_name) for _ in range(2)]
        await early.subscribe("spBv1.0/#", qos=1)
        for payload in b"first", f"\0{user_name}".encode():
            for topic in (*births, *others):
                await node.publish(topic, payload)
        assert not any(message.retain for message in await early.take(14))
        await node.publish("$sparkplug/certificates/spBv1.0/z", "x", retain=True)
        host = await connect(address, user_name=user_name)
        await host.subscribe("spBv1.0/#", "$sparkplug/certificates/#")
        await host.publish("spBv1.0/end", "end")
        received = {(message.topic, message.payload, message.retain) for message in await host.take(4)}
        assert {(f"$sparkplug/certificates/{topic}", payload, True) for topic in births} < received
        assert ("spBv1.0/end", b"end", False) in received
    listed = await asyncio.to_thread(run, shared, block_with("sparkplug.md", "mosquitto_sub"))
    assert listed.startswith("$sparkplug/certificates/spBv1.0/")
    assert listed.endswith("retained=1\n")


def test_a_signed_on_user_limits_a_tenant_in_the_console(shared, tenant, browser):
    name, console = tenant(), f"{shared.administration.url}/console"
    shared.wait_ready("admin", 240)
    run(shared, f"mosquitto_pub -p 1883 -u {name} -i sensor-1 -c -t t -m x -q 1")
    with browser.new_context(extra_http_headers=signed_on("platform")) as context:
        page = context.new_page()
        page.goto(f"{console}/tenants?search={name}")
        expect(page.get_by_text("sso:ann@example.com")).to_be_visible()
        expect(page.get_by_role("row").filter(has_text=name)).to_be_visible()
        wait_ready(page)
        page.get_by_role("button", name=f"Limits: {name}").click()
        page.get_by_role("dialog").get_by_label("Sessions").fill("1")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text(f"the tenant {name} has 1 of 1 sessions")).to_be_visible()
        page.get_by_role("link", name="1", exact=True).click()
        expect(page.get_by_role("link", name=f"$tenant:{name}:sensor-1")).to_be_visible()
        expect(page.get_by_text("1 in total")).to_be_visible()
        page.goto(f"{console}/audit")
        expect(page.get_by_role("row").filter(has_text=f"limits of the tenant {name}")).to_contain_text(
            "sso:ann@"
        )
        page.goto(f"{console}/client?id=$tenant:{name}:sensor-1")
        wait_ready(page)
        page.get_by_role("button", name="Hand over").click()
        page.get_by_role("dialog").get_by_label("New login").fill("jwt")
        page.get_by_role("dialog").get_by_role("button", name="Hand over").click()
        expect(page.get_by_text("The session is handed over to 'jwt', which")).to_be_visible()
    assert httpx.get(f"{console}/", headers={"X-Forwarded-Email": "ann@example.com"}).is_redirect
