"""Third-party clients with certificates, passwords, tokens and SCRAM; changes reach both gateways."""

import asyncio
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from typing import Any, Literal

import aiomqtt
import paho.mqtt.client as paho
import pytest
from kafka.net.sasl.scram import ScramClient
from ohmqtt.packet import MQTTAuthPacket, MQTTConnAckPacket, MQTTConnectPacket, decode_packet
from ohmqtt.property import MQTTAuthProps, MQTTConnectProps

from admin.stack.embedded import Stack
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.imports.mosquitto.migration import import_mosquitto
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.edge.integrations.systems import HttpEndpoint, integrating
from tests.live.conftest import Connecting
from tests.live.peers import TIMEOUT, V3_1_1, V5, eventually, sibling, within
from tests.live.raw import Raw
from tests.live.secured import PASSWORD, Secured, secured_gateways
from tests.live.test_foreign_clients import PahoClient, relayed_by_mosquitto
from tests.sluicemq.identity.providers.tokens import signed

pytestmark = [pytest.mark.integration, pytest.mark.only_real("TLS, foreign clients and gateways of its own")]

PERSISTENT = {"properties": Properties(session_expiry_interval=600), "clean_start": False}
Transport = Literal["tcp", "websockets"]


@pytest.fixture(scope="module")
def secured(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    with secured_gateways(stack, tmp_path_factory.mktemp("secured")) as secured:
        yield secured


@pytest.mark.parametrize("version", [paho.MQTTv311, paho.MQTTv5])
@pytest.mark.parametrize("transport", ["tcp", "websockets"])
@pytest.mark.parametrize("proof", ["certificate", "password", "token"])
def test_paho(
    secured: Secured,
    topic: str,
    unique: Callable[[str], str],
    transport: Transport,
    version: int,
    proof: str,
) -> None:
    """Across gateways. Without other credentials, the certificate alone authenticates."""

    def prepare(client: paho.Client) -> None:
        client.tls_set_context(
            secured.context(secured.device if proof == "certificate" else secured.stranger)
        )
        if proof == "password":
            client.username_pw_set("ann", PASSWORD)
        elif proof == "token":
            client.username_pw_set("anybody", signed())

    publisher, subscriber = (
        PahoClient(address, version, unique("paho"), transport, prepare) for address in secured.tls
    )
    subscriber.client.subscribe(topic, 1)
    subscriber.wait_for("subscribed")
    publisher.client.publish(topic, proof, 1).wait_for_publish(TIMEOUT)
    assert subscriber.take().payload == proof.encode()
    for client in (publisher, subscriber):
        client.close()


@pytest.mark.parametrize("transport", ["tcp", "websockets"])
async def test_aiomqtt(
    secured: Secured, topic: str, unique: Callable[[str], str], transport: Transport
) -> None:
    clients = []
    for address in secured.tls:
        port = address.port if transport == "tcp" else address.websocket_port
        assert port is not None
        options: dict[str, Any] = {"transport": transport, "tls_context": secured.context(secured.device)}
        clients.append(aiomqtt.Client(address.host, port, identifier=unique("a"), **options))
    async with clients[0] as publisher, clients[1] as subscriber:
        await subscriber.subscribe(topic, qos=1)
        await publisher.publish(topic, "hello", 1)
        assert (await within(anext(aiter(subscriber.messages)))).payload == b"hello"


async def test_mosquitto(secured: Secured, topic: str) -> None:
    proof = ["--cafile", str(secured.authority.root)]
    proof += ["--cert", str(secured.device.certificate), "--key", str(secured.device.key), "-V", "mqttv5"]
    assert f"got {topic} 1 hello" in await relayed_by_mosquitto(*secured.tls, topic, topic, *proof, "-q", "1")


async def test_scram(secured: Secured, unique: Callable[[str], str]) -> None:
    """No Python client supports AUTH before CONNACK, so this uses third-party packet and SCRAM libraries."""
    method = "SCRAM-SHA-512"
    context = secured.context(secured.stranger)
    for password, reason in (("wrong", 0x87), (PASSWORD, 0)):
        scram = ScramClient("sue", password, method)
        reader, writer = await within(
            asyncio.open_connection(secured.tls[0].host, secured.tls[0].port, ssl=context)
        )
        raw = Raw(reader, writer, V5)
        asked = MQTTConnectProps(AuthenticationMethod=method, AuthenticationData=scram.first_message())
        raw.send(MQTTConnectPacket(client_id=unique("scram"), properties=asked).encode())
        challenge = decode_packet(await raw.packet())
        assert isinstance(challenge, MQTTAuthPacket)
        scram.process_server_first_message(challenge.properties.AuthenticationData)
        proof = MQTTAuthProps(AuthenticationMethod=method, AuthenticationData=scram.final_message())
        raw.send(MQTTAuthPacket(reason_code=challenge.reason_code, properties=proof).encode())
        answer = decode_packet(await raw.packet())
        assert isinstance(answer, MQTTConnAckPacket)
        assert answer.reason_code == reason
        if reason == 0:
            scram.process_server_final_message(answer.properties.AuthenticationData)
        raw.cut()


async def _first_byte(port: int | None, context: ssl.SSLContext) -> bytes:
    """The gateway's first byte. With TLS 1.3, a client learns of a failed handshake only when it reads."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    try:
        return await reader.readexactly(1)
    finally:
        writer.transport.abort()


async def test_clients_without_certificate_or_credentials_are_rejected(secured: Secured) -> None:
    """The first client fails the TLS handshake; the second completes it and is rejected."""
    for port in (secured.tls[0].port, secured.tls[0].websocket_port):
        with pytest.raises((OSError, asyncio.IncompleteReadError)):
            await within(_first_byte(port, secured.context(None)))
    for version, reason in ((V5, b"\x87"), (V3_1_1, b"\x05")):
        context: ssl.SSLContext = secured.context(secured.stranger)
        reader, writer = await within(asyncio.open_connection("127.0.0.1", secured.tls[0].port, ssl=context))
        raw = Raw(reader, writer, version)
        raw.send(
            MQTTConnectPacket(client_id="c").encode() if version is V5 else "100D00044D51545404020000000163"
        )
        assert (await raw.packet())[3:4] == reason
        raw.cut()


async def test_a_rule_changes_on_both_gateways(secured: Secured, connect: Connecting) -> None:
    """An ACL change applies to open connections, in both protocol versions."""
    login: dict[str, Any] = {"user_name": "changed", "password": PASSWORD.encode()}
    peers = [await connect(address, V5, **login) for address in secured.plain]
    old = [await connect(address, V3_1_1, **login) for address in secured.plain]
    for peer in peers:
        await peer.subscribe("changed/x", qos=1)
        assert await peer.publish("changed/y") in (0, ReasonCode.NO_MATCHING_SUBSCRIBERS)
    await asyncio.to_thread(secured.sluicemq, "acl", "remove", "changed", "publish", "changed/.*")
    async with asyncio.timeout(120):
        for peer in peers:
            while await peer.publish("changed/y") != ReasonCode.NOT_AUTHORIZED:
                pass
    for each in old:  # MQTT 3.1.1 has no reason code for this
        each.client.publish("changed/y", b"", 1)
        await within(asyncio.wait([each.client.ended]))


async def test_a_blocked_client_is_disconnected_on_both_gateways(
    secured: Secured, connect: Connecting
) -> None:
    login: dict[str, Any] = {"user_name": "blocked", "password": PASSWORD.encode()}
    peers = [
        await connect(address, version, **login) for address in secured.plain for version in (V5, V3_1_1)
    ]
    bystander = await connect(secured.plain[0], V5, user_name="ann", password=PASSWORD.encode())
    await asyncio.to_thread(secured.sluicemq, "blocked", "add", "blocked", "--by", "username")
    for peer in peers:
        await within(asyncio.wait([peer.client.ended]), 120)
    assert await bystander.publish("a") in (0, ReasonCode.NO_MATCHING_SUBSCRIBERS)


async def test_queued_messages_of_a_revoked_filter_are_not_delivered(
    secured: Secured, connect: Connecting, unique: Callable[[str], str]
) -> None:
    """A reconnecting client receives only what its rules still allow, in both protocol versions."""
    login: dict[str, Any] = {"user_name": "narrowed", "password": PASSWORD.encode()}
    publisher = await connect(secured.plain[0], V5, user_name="ann", password=PASSWORD.encode())
    names = {V5: unique("n5"), V3_1_1: unique("n4")}
    for version, name in names.items():
        persistent = PERSISTENT if version is V5 else {"clean_start": False}
        peer = await connect(secured.plain[0], version, name, **login, **persistent)
        await peer.subscribe("narrowed/kept", "narrowed/gone", qos=1)
        peer.client.drop()
    await publisher.publish("narrowed/gone", "secret")
    await publisher.publish("narrowed/kept", "public")
    await asyncio.to_thread(secured.sluicemq, "acl", "add", "narrowed", "subscribe", "narrowed/kept")
    await asyncio.to_thread(secured.sluicemq, "acl", "remove", "narrowed", "subscribe", "narrowed/.*")
    for version, name in names.items():
        persistent = PERSISTENT if version is V5 else {"clean_start": False}
        peer = await connect(secured.plain[1], version, name, **login, **persistent)
        assert await peer.payloads() == ["public"]
        await publisher.publish("narrowed/gone", "secret, too")
        await publisher.publish("narrowed/kept", "last")
        assert await peer.payloads_until("last") == []
        peer.client.drop()


@pytest.mark.parametrize("node", [0, 1], ids=["combined", "edge"])
@pytest.mark.long_repeats
async def test_a_mosquitto_deny_line_withholds_on_every_path(secured, connect, unique, node):
    root, device, application = unique("t"), unique("device"), unique("application")
    hashed = hash_password(PASSWORD.encode())
    with closing(open_database(secured.database)) as database:
        stored = StoredCredentials(database)
        acl = "".join(f"user {name}\ntopic #\ntopic deny {root}/secret/#\n" for name in (device, application))
        import_mosquitto(stored, f"{device}:{hashed}\n{application}:{hashed}", acl)
        stored.save(application, lambda before: replace(before, client_type=ClientType.APPLICATION))
    publisher = await connect(secured.plain[0], V5, user_name="ann", password=PASSWORD.encode())
    secret = f"{root}/secret/a"
    allowed = sibling(secret, f"{root}/open")

    async def join(user, name, **fields):
        window = Properties(receive_maximum=2, session_expiry_interval=600 if fields else 0)
        login = {"user_name": user, "password": PASSWORD.encode(), "properties": window}
        return await connect(secured.plain[node], V5, f"{root}-{name}", **login, **fields)

    async def publish(last):
        await asyncio.gather(*(publisher.publish(secret, "secret", 1 + n % 2) for n in range(30)))
        await publisher.publish(secret, "secret", 0)
        await publisher.publish(allowed, last)

    sessions = [(device, "device", ""), (device, "member", "$share/kept/"), (application, "application", "")]
    for user, name, prefix in sessions:
        peer = await join(user, name, clean_start=False)
        await peer.subscribe(f"{prefix}{root}/#")
        await within(peer.client.disconnect())
    await publish("queued")
    peers = [await join(user, name, clean_start=False) for user, name, _ in sessions]
    for peer in peers:
        assert await peer.payloads_until("queued") == []
    for name, prefix in (("clean", ""), ("clean-member", "$share/clean/")):
        peers.append(await join(device, name))
        await peers[-1].subscribe(f"{prefix}{root}/#")
    await publish("live")
    for peer in peers:
        assert set(await peer.payloads_until("live")) <= {"queued"}
    await publisher.publish(secret, "secret", retain=True)
    await publisher.publish(allowed, "retained", retain=True)
    for peer in peers:
        assert await peer.payloads_until("retained") == []
    for peer in (peers[0], peers[2], peers[3]):
        await peer.subscribe(secret, allowed)
        assert await peer.payloads_until("retained") == []


async def test_an_integration_needs_an_applications_login_and_keeps_its_queue_without(
    secured, connect, tmp_path, unique, monkeypatch
):
    name = unique("hook")
    with closing(open_database(secured.database)) as database:
        rules = Rules(subscribe=(f"(?filter){name}/#", "(?filter)$integrations/#"))
        login = {"username": name, "password_hash": hash_password(PASSWORD.encode())}
        StoredCredentials(database).add(
            BasicCredentials(name=name, client_type=ClientType.APPLICATION, rules=rules, **login)
        )
    monkeypatch.setenv("PASSWORD", PASSWORD)
    publisher = await connect(secured.plain[0], user_name="ann", password=PASSWORD.encode())

    def worker(user, *filters):
        text = f'[webhook.{name}]\nurl = "{endpoint.url}"\nfilters = {[name, *filters]}'
        return integrating(
            tmp_path, secured.plain[1], text, f'username = "{user}"\npassword.env = "PASSWORD"'
        )

    with HttpEndpoint() as endpoint:
        async with worker(name, "other") as stats:
            await eventually(lambda: "the filter 'other' is refused" in stats.last_error, "the rules apply")
            assert "not authorized" in stats.last_error
        await publisher.publish(name, "queued")
        async with worker("ann") as stats:
            assert "of the type APPLICATION" in stats.last_error
        async with worker(name):
            await eventually(endpoint.documents, "the queued message")
