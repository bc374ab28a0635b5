"""Backup and restore with real gateways; the tests write what the router would. tests/cluster follows the guide."""

import asyncio
import gzip
import json
import stat
from dataclasses import replace
from itertools import count

import pytest

from admin.backup import restoring
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel
from edge.mqtt.properties import Properties
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.contracts.tenant_record import TenantLimits
from sluicemq.kafka_config.errors import SettingsConflictError
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.integration_positions import read_positions, write_positions
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.admin.cli.test_maintenance import published
from tests.live.device import V5, device, numbered
from tests.live.peers import Peer, eventually
from tests.nodes import Cluster

pytestmark = pytest.mark.integration

APPLICATIONS = {"application_clients": "app.*"}


class Copying:
    """The two clusters of a test, and the commands between them."""

    def __init__(self, sluicemq, cluster, start, tmp_path):
        self.sluicemq, self.source, self.start, self.folder = sluicemq, cluster, start, tmp_path / "backup"
        self.target = Cluster(cluster.kafka, KafkaTopics(f"{cluster.topics.prefix}-copy"))
        self._producer, self._offsets, self._tmp_path = new_producer(cluster.kafka), count(1_000), tmp_path

    def route(self, topic, key, filter, payloads, qos=2):
        partition = partition_of(key, len(Offsets(self.source.kafka).ends(topic)))
        for payload in payloads:
            headers = {"qos": str(qos), "topic": "t", "id": f"0:{next(self._offsets)}", "filter": filter}
            self._producer.produce(topic, payload, key, partition, headers=headers)
        assert not self._producer.flush(120)

    def queue(self, client_id, payloads, qos=2):
        self.route(self.source.topics.persisted, encode_key(client_id), "t", payloads, qos)

    def backup(self):
        where = f"--kafka {self.source.kafka} --topic-prefix {self.source.topics.prefix}"
        return self.sluicemq.works(f"backup {self.folder} {where} --router-timeout 0")

    def restore(self, more=""):
        where = f"--kafka {self.target.kafka} --topic-prefix {self.target.topics.prefix}"
        database = f"--database sqlite:///{self._tmp_path}/copy.db"
        return self.sluicemq(f"restore {self.folder} {where} {database} --partitions 5 {more}")

    async def copy(self):
        await asyncio.to_thread(self.backup)
        restored = await asyncio.to_thread(self.restore)
        assert restored.status == 0, restored
        return await self.start_target()

    async def start_target(self):
        store = f"sqlite:///{self._tmp_path}/copy-store.db"
        return (await self.start("new", topic_prefix=self.target.topics.prefix, store=store, **APPLICATIONS))[
            1
        ]


@pytest.fixture
def copying(sluicemq, cluster, start, tmp_path):
    sluicemq.works("credentials add lamp --username lamp --password-stdin", stdin="a-long-password\n")
    return Copying(sluicemq, cluster, start, tmp_path)


async def subscribed(address, client_id, filter="t"):
    async with device(address, client_id, V5) as client:
        await client.subscribe(filter)
        await client.leave()


async def resumed(address, client_id, count):
    """The payloads of a session's queue, which must hold no more."""
    async with device(address, client_id, V5) as client:
        assert client.session_present
        payloads = await client.take(count)
        assert await client.raw.until_pong() == b""
        await client.leave()
    return payloads


@pytest.mark.long
@pytest.mark.parametrize("client_id", ["lamp", "app1"])
async def test_open_qos_2_exchanges_keep_their_packet_ids(copying, start, client_id):
    gateway, address = await start("gw1", **APPLICATIONS)
    await subscribed(address, client_id)
    payloads = numbered("m", 6)
    if client_id == "lamp":
        copying.queue("another", numbered("shifts the offsets", 7))
        copying.queue(client_id, payloads)
    else:
        copying.route(copying.source.topics.application(client_id), b"0", "t", payloads)
    async with device(address, client_id, V5, receive_maximum=3) as client:
        done, received, sent = [await client.next() for _ in range(3)]
        for arrivals in (done, received):
            client.raw.send(PubRec(arrivals.packet_id))
            assert await client.next() == PubRel(arrivals.packet_id)
        client.raw.send(PubComp(done.packet_id))
        also_sent = await client.next()
        client.raw.send(Publish("own", b"published once", 2, packet_id=77))
        assert await client.next() == PubRec(77)
        await client.leave()
    await gateway.stop()

    address = await copying.copy()
    async with device(address, client_id, V5) as client:
        assert client.session_present
        release, *again = [await client.next() for _ in range(3)]
        assert release == PubRel(received.packet_id)
        assert again == [replace(sent, dup=True), replace(also_sent, dup=True)]
        for arrivals in (received, sent, also_sent):
            client.raw.send(
                PubComp(arrivals.packet_id) if arrivals is received else PubRec(arrivals.packet_id)
            )
        rest, releases = [], 0
        while len(rest) < 2 or releases < 2:
            if isinstance(packet := await client.next(), PubRel):
                releases += 1
                client.raw.send(PubComp(packet.packet_id))
            else:
                rest.append(packet.payload.decode())
        assert rest == payloads[4:]
        client.raw.send(Publish("own", b"published once", 2, packet_id=77, dup=True))
        assert await client.next() == PubRec(77)
    assert b"published once" not in published(copying.target)


async def test_queues_retained_delayed_and_identity_are_copied(copying, start, tmp_path):
    gateway, address = await start("gw1", **APPLICATIONS)
    for client_id, filter in (("lamp", "t"), ("empty", "t"), ("worker", "$share/g/t")):
        await subscribed(address, client_id, filter)
    queued, parked = numbered("queued", 2_500), numbered("parked", 30)
    copying.queue("lamp", ["acknowledged"], qos=1)
    async with device(address, "lamp", V5) as client:
        client.raw.send(PubAck((await client.next()).packet_id))
        await client.leave()
    copying.queue("lamp", queued, qos=1)
    topics = copying.source.topics
    copying.route(topics.shares, b"$share/g/t", "$share/g/t", parked[:20])
    publisher = await Peer.connect(address)
    for topic, payload in (("r/kept", "old"), ("r/kept", "new"), ("r/cleared", "x"), ("r/cleared", "")):
        await publisher.publish(topic, payload, retain=True, properties=Properties(content_type="text"))
    await publisher.publish("$delayed/8/later", "delayed")
    await publisher.client.disconnect()
    await gateway.stop()
    copying.route(topics.shares, b"$share/g/t", "$share/g/t", parked[20:])  # which no dispatcher has taken

    address = await copying.copy()
    assert await resumed(address, "lamp", len(queued)) == queued
    assert await resumed(address, "empty", 0) == []
    assert await resumed(address, "worker", len(parked)) == parked
    reader = await Peer.connect(address)
    await reader.subscribe("r/#")
    [retained] = await reader.take()
    assert (retained.topic, retained.payload, retained.properties.content_type) == ("r/kept", b"new", "text")
    reader.client.drop()
    await eventually(lambda: b"delayed" in published(copying.target), "the delayed message is published")
    assert "lamp" in copying.sluicemq.works(f"credentials list --database sqlite:///{tmp_path}/copy.db").out
    modes = {stat.S_IMODE(file.stat().st_mode) for file in copying.folder.iterdir()}
    assert (stat.S_IMODE(copying.folder.stat().st_mode), modes) == (0o700, {0o600})


@pytest.mark.long
async def test_a_live_backup_is_restored_once_after_an_interruption(copying, start, monkeypatch):
    _, address = await start("gw1", **APPLICATIONS)
    await subscribed(address, "app1")
    copying.route(copying.source.topics.application("app1"), b"0", "t", numbered("a", 5))
    async with device(address, "lamp", V5) as connected:
        await connected.subscribe("t")
        copying.queue("lamp", numbered("m", 5))
        first = await connected.next()
        assert "not exact" in (await asyncio.to_thread(copying.backup)).out

    def interrupt(_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(restoring.Target, "finish", interrupt)
        assert (await asyncio.to_thread(copying.restore)).status
    with pytest.raises(SettingsConflictError, match="part of a backup"):
        await copying.start_target()
    assert (await asyncio.to_thread(copying.restore)).status == 0
    assert "is in use" in (await asyncio.to_thread(copying.restore)).err

    address = await copying.start_target()
    async with device(address, "lamp", V5) as client:
        assert (await client.next()).packet_id == first.packet_id
        await client.leave()
    assert await resumed(address, "lamp", 5) == numbered("m", 5)
    assert await resumed(address, "app1", 5) == numbered("a", 5)


def test_an_unusable_backup_is_rejected_before_anything_is_written(copying):
    assert "1 credential, 0 users" in copying.backup().out
    manifest, identity = copying.folder / "manifest.json", copying.folder / "identity.jsonl.gz"
    for file, change, cause in (
        (identity, lambda content: content[:-1], "identity.jsonl.gz is missing or has changed"),
        (identity, lambda content: gzip.compress(gzip.decompress(content)[1:]), "is damaged"),
        (identity, None, "is damaged"),
        (
            manifest,
            lambda content: content.replace(b'"identity"', b'"inbox"'),
            "manifest.json is missing or has",
        ),
        (manifest, lambda content: content[:50], "is damaged"),
        (manifest, lambda _: json.dumps({"format": 2}).encode(), "upgrade SluiceMQ"),
        (manifest, None, "was interrupted"),
    ):
        whole = file.read_bytes()
        file.write_bytes(change(whole)) if change else file.unlink()
        rejection = copying.restore()
        assert (rejection.status, cause in rejection.err) == (1, True), rejection
        file.write_bytes(whole)
    assert "identity database is in use" in copying.restore(f"--database {copying.sluicemq.url}").err
    assert copying.restore().status == 0
    trail = copying.sluicemq.works(f"audit list --json --database sqlite:///{copying.folder.parent}/copy.db")
    assert "Restored the backup in" in trail.out
    with pytest.raises(AssertionError, match="has a backup"):
        copying.backup()


async def test_a_tenants_limits_and_an_integrations_position_are_restored(copying):
    positions = {"commands": '{"topic":"t","at_ms":1}'}
    await asyncio.to_thread(write_positions, copying.source.kafka, copying.source.topics, positions)
    where = f"--kafka {copying.source.kafka} --topic-prefix {copying.source.topics.prefix}"
    await asyncio.to_thread(
        copying.sluicemq.works, f"tenants limit acme --sessions 5 --publish-rate 9:1 {where}"
    )
    await asyncio.to_thread(copying.backup)
    assert (await asyncio.to_thread(copying.restore)).status == 0
    restored = await asyncio.to_thread(SettingsLog(copying.target.kafka, copying.target.topics).read)
    assert restored.tenants.limits == {"acme": TenantLimits(sessions=5, publish_rate="9:1")}
    assert await asyncio.to_thread(read_positions, copying.target.kafka, copying.target.topics) == positions
