"""The built images carry messages with the commands, variables, users and mounts of compose.yaml."""

import asyncio
from contextlib import closing

import pytest

from admin.stack.gateway import MqttAddress
from sluicemq.stores.open import open_store
from tests.containers.compose_project import ComposeProject
from tests.containers.network import HUB
from tests.hosts.commands import CommandError
from tests.live.peers import V3_1_1, Peer, eventually

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(600, func_only=True)]

SERVICES = ("gw1", "gw2", "admin", "sink", "router")


@pytest.fixture(scope="module")
def project(images, network, tmp_path_factory):
    with ComposeProject(images, network, tmp_path_factory.mktemp("compose")) as project:
        project.start_valkey()
        project.start_postgres()
        project.start_kafka()
        topics = project.start("topics")
        assert topics.wait() == 0, topics.log
        for name in SERVICES:
            project.start(name)
        for name in SERVICES:
            project.wait_until_healthy(name)
        yield project


async def connect(project, gateway, **fields):
    return await Peer.connect(
        MqttAddress(gateway, project.containers[gateway].address, 1883), V3_1_1, **fields
    )


async def test_a_message_reaches_a_connected_and_an_offline_subscriber(project):
    online = await connect(project, "gw2")
    offline = await connect(project, "gw2", client_id="sleeper", clean_start=False)
    for subscriber in (online, offline):
        await subscriber.subscribe("sensors/+", qos=1)
    await offline.client.disconnect()

    publisher = await connect(project, "gw1")
    await publisher.publish("sensors/kitchen", "21.5")
    assert await online.payloads() == ["21.5"]
    url = project.services["sink"]["environment"]["SLUICEMQ_STORE"].replace("@valkey", f"@{HUB}")
    with closing(open_store(url)) as store:
        await eventually(lambda: store.counts().messages == 1, "the sink has stored the message")

    returned = await connect(project, "gw1", client_id="sleeper", clean_start=False)
    assert await returned.payloads() == ["21.5"]
    for peer in (online, publisher, returned):
        await peer.client.disconnect()


async def test_a_message_reaches_a_webhook(project, tmp_path):
    requests = []

    async def accept(reader, writer):
        with closing(writer):
            requests.append(await reader.readuntil(b"smoke"))
            writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")

    async with await asyncio.start_server(accept, HUB, 0) as server:
        url = f"http://{HUB}:{server.sockets[0].getsockname()[1]}/in"
        (tmp_path / "integrations.toml").write_text(
            f'webhook.a = {{ filters = "alarm", url = "{url}", format = "raw" }}'
        )
        tmp_path.chmod(0o755)
        project.services["integrations"]["volumes"][0]["source"] = tmp_path
        worker = project.start("integrations")
        worker.wait_for("it has subscribed", lambda: "INTEGRATING" in worker.log)
        project.wait_until_healthy("integrations")
        publisher = await connect(project, "gw2")
        await publisher.publish("alarm", "smoke")
        await publisher.client.disconnect()
        await eventually(lambda: bool(requests), "the webhook is called")
    assert requests[0].startswith(b"POST /in ")
    worker.terminate()
    assert worker.wait() == 0, worker.log


def test_an_administrator_can_be_added(project):
    admin = project.containers["admin"]
    admin.execute("sluicemq", "users", "add", "ann", "--password-stdin", input="a-long-password\n")
    assert "ann" in admin.execute("sluicemq", "users", "list")


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_has_no_privileges(project, name):
    container = project.containers[name]
    assert container.execute("stat", "--format=%u", "/proc/1") in ("185", "1883")
    with pytest.raises(CommandError, match="Read-only file system"):
        container.execute("touch", "/file")


def test_services_stop_on_sigterm(project):
    for name in SERVICES:
        container = project.containers[name]
        container.terminate()
        assert container.wait() in (0, 143), container.log  # A JVM reports the signal.
        assert "Read-only file system" not in container.log
