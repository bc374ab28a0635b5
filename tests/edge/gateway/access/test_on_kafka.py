"""Access control on a real Kafka, in both protocol versions and on open connections."""

import asyncio
from base64 import b64encode
from collections.abc import Iterator
from contextlib import asynccontextmanager, closing
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from scramp import ScramClient

from admin.stack.gateway import MqttAddress
from edge.mqtt.packets import Auth, Connect, Packet, Publish, Subscribe, Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import BasicCredentials, ScramCredentials
from sluicemq.identity.database import Database, open_database
from sluicemq.identity.limits import Limits
from sluicemq.identity.passwords import hash_password, scram_verifiers
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.unauthorized import UnauthorizedClients
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.batches import poll_batch
from sluicemq.kafka_io.clients import new_consumer
from tests.edge.mqtt.test_reading import read_all
from tests.live.peers import V3_1_1, V5, Peer, eventually, within
from tests.live.raw import Raw, raw_connection
from tests.nodes import Starting

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

ANN: dict[str, Any] = {"user_name": "ann", "password": b"right"}
RULES = Rules(publish=("up/${username}/.*",), subscribe=("down/.*",))
METHOD = "SCRAM-SHA-512"


@pytest.fixture
def url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """A database URL, with the environment set so that gateways authenticate against it."""
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "scram,basic")
    monkeypatch.setenv("SLUICEMQ_AUTH_SCRAM_SECRET", "a secret of some length")
    return f"sqlite:///{tmp_path}/identity.db"


@pytest.fixture
def database(url: str) -> Iterator[Database]:
    """The database as the administration has it open."""
    database = open_database(url)
    stored = StoredCredentials(database)
    stored.add(
        BasicCredentials(name="ann", username="ann", password_hash=hash_password(b"right"), rules=RULES)
    )
    verifiers = scram_verifiers("pencil")
    stored.add(
        ScramCredentials(
            name="bob", username="bob", verifiers=verifiers, rules=RULES, client_type=ClientType.APPLICATION
        )
    )
    yield database
    database.close()


@asynccontextmanager
async def asking(address: MqttAddress, version: ProtocolVersion, **fields: Any) -> AsyncIterator[Raw]:
    """A connection that has sent its CONNECT."""
    async with raw_connection(address) as raw:
        raw.version = version
        raw.send(Connect(fields.pop("client_id", "c"), version, **fields))
        yield raw


async def answer(address: MqttAddress, version: ProtocolVersion, **fields: Any) -> int:
    """The CONNACK's code."""
    async with asking(address, version, **fields) as raw:
        connack = await raw.packet()
        assert connack[:1] == b"\x20"
        return connack[3]


@pytest.mark.also_real
async def test_clients_are_authenticated_and_authorized(
    start: Starting, url: str, database: Database
) -> None:
    _, gw1 = await start("gw1", database=url)
    for version, wrong, denied in ((V5, 0x86, 0x87), (V3_1_1, 4, 5)):
        assert await answer(gw1, version, **ANN) == 0
        assert await answer(gw1, version, user_name="ann", password=b"wrong") == wrong
        assert await answer(gw1, version, user_name="eve", password=b"right") == wrong
        assert await answer(gw1, version) == denied
        assert await answer(gw1, version, will=Will("up/bob/gone", b""), **ANN) == denied
        assert await answer(gw1, version, will=Will("up/ann/gone", b"", retain=True), **ANN) == 0
    peer = await Peer.connect(gw1, V5, **ANN)
    assert await peer.publish("up/ann/1") in (0, ReasonCode.NO_MATCHING_SUBSCRIBERS)
    assert await peer.publish("up/bob/1", qos=1) == ReasonCode.NOT_AUTHORIZED
    assert await peer.publish("up/bob/1", qos=2, retain=True) == ReasonCode.NOT_AUTHORIZED
    wanted = [Subscription(filter, 1) for filter in ("down/+", "#", "$share/g/down/#", "$share/g/+")]
    assert await within(peer.client.subscribe(*wanted)) == (1, 0x87, 1, 0x87)
    await within(peer.client.disconnect())
    async with asking(gw1, V3_1_1, **ANN) as old:
        await old.packet()
        old.send(Subscribe(1, (Subscription("down/a", 1), Subscription("up/a", 1))))
        assert (await old.packet())[4:] == bytes([1, 0x80])
        old.send(Publish("up/bob/1", b"", 0))
        assert await old.until_end() == b""
    listed = UnauthorizedClients(database)
    await eventually(
        lambda: any(line.client_id == "c" and line.attempts == 6 for line in listed.list()),
        "who was rejected is on the list",
    )


async def test_changes_apply_to_open_connections(start: Starting, url: str, database: Database) -> None:
    stored, blocks = StoredCredentials(database), BlockedClients(database)
    gateway, gw1 = await start("gw1", database=url)
    persistent = Properties(session_expiry_interval=600)
    peer = await Peer.connect(gw1, V5, "c1", properties=persistent, **ANN)
    await peer.subscribe("down/a", "down/b", qos=1)
    assert await peer.publish("up/ann/1") != ReasonCode.NOT_AUTHORIZED
    stored.change_rules({"ann": lambda rules: replace(rules, publish=(), subscribe=("down/a",))})
    connection = gateway.edge.connections.connected("c1")
    assert connection is not None
    await eventually(
        lambda: gateway.edge.subscribing._registry.local.filters(connection) == ["down/a"],
        "what is not allowed is not served",
    )
    assert await peer.publish("up/ann/1") == ReasonCode.NOT_AUTHORIZED
    blocks.put([Block(Subject.USERNAME, "a.*", True)])
    async with asyncio.timeout(30):
        await asyncio.wait([peer.client.ended])
    assert await answer(gw1, V5, **ANN) == ReasonCode.BANNED
    assert await answer(gw1, V3_1_1, **ANN) == 5


async def test_credentials_are_limited_disabled_and_enabled(start, url, database):
    stored = StoredCredentials(database)
    _, gw1 = await start("gw1", database=url)
    first, second = [await Peer.connect(gw1, V5, name, **ANN) for name in ("c1", "c2")]
    stored.change_limits("ann", lambda _: Limits(1, "2:3600", 1))
    await within(asyncio.wait([second.client.ended]))
    assert await answer(gw1, V5, **ANN) == ReasonCode.QUOTA_EXCEEDED
    assert [await first.publish("up/ann/1") == 0x97 for _ in range(3)] == [False, False, True]
    subscribed = await within(first.client.subscribe(Subscription("down/a", 1), Subscription("down/b", 1)))
    stored.set_enabled("ann", False)
    await within(asyncio.wait([first.client.ended]))
    assert await answer(gw1, V5, **ANN) == ReasonCode.BAD_USER_NAME_OR_PASSWORD
    stored.set_enabled("ann", True)
    assert await answer(gw1, V5, **ANN) == 0
    assert subscribed == (1, ReasonCode.QUOTA_EXCEEDED)


async def packet_of(raw: Raw) -> Packet:
    """The next packet, read."""
    [packet] = read_all([await raw.packet()], raw.version)
    return packet


def with_data(message: str) -> Properties:
    return Properties(authentication_method=METHOD, authentication_data=message.encode())


def all_records(cluster):
    """The keys, values and headers of all the cluster's topics, as text."""
    with closing(
        new_consumer(cluster.kafka, {"enable.partition.eof": True, "fetch.wait.max.ms": 10})
    ) as consumer:
        topics = consumer.list_topics(timeout=60).topics
        unread = {
            (name, n)
            for name in topics
            if name.startswith(cluster.topics.prefix)
            for n in topics[name].partitions
        }
        consumer.assign([TopicPartition(*partition, 0) for partition in unread])
        records = []
        while unread:
            batch = poll_batch(consumer, 1_000, 60)
            records += [(record.key(), record.value(), record.headers()) for record in batch.records]
            unread -= batch.ends.keys()
    return repr(records)


async def test_passwords_and_authentication_data_never_enter_kafka(start, cluster, url, database):
    password, wrong = "correct-horse-battery", "mistyped-horse-staple"
    StoredCredentials(database).add(
        BasicCredentials(name="carol", username="carol", password_hash=hash_password(password.encode()))
    )
    nodes = await asyncio.gather(start("gw1", database=url), start("edge1", "edge", database=url))
    secrets = [password, wrong]
    for _, address in nodes:
        assert await answer(address, V5, user_name="carol", password=wrong.encode()) == 0x86
        assert await answer(address, V5, user_name="carol", password=password.encode()) == 0
        client = ScramClient([METHOD], "bob", "pencil")
        async with asking(address, V5, properties=with_data(first := client.get_client_first())) as raw:
            client.set_server_first((await packet_of(raw)).properties.authentication_data.decode())
            raw.send(Auth(ReasonCode.CONTINUE_AUTHENTICATION, with_data(proof := client.get_client_final())))
            secrets += [first, proof, (await packet_of(raw)).properties.authentication_data.decode()]
    stored = await asyncio.to_thread(all_records, cluster)
    assert "carol" in stored
    assert [
        secret for secret in secrets if secret in stored or b64encode(secret.encode()).decode() in stored
    ] == []


async def test_a_blocked_range_applies_on_gateways_and_edges(
    start: Starting, url: str, database: Database
) -> None:
    addresses = [(await start(role, role, database=url))[1] for role in ("combined", "edge")]
    peers = [await Peer.connect(address, V5, **ANN) for address in addresses]
    BlockedClients(database).put([Block(Subject.ADDRESS, "127.0.0.0/8")])
    await within(asyncio.wait([peer.client.ended for peer in peers]))
    for address in addresses:
        assert await answer(address, V5, **ANN) == ReasonCode.BANNED
