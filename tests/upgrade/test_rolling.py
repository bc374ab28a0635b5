"""The steps of docs/upgrading.md, from an earlier release and under traffic."""

import asyncio
import subprocess
import sys
import time
from contextlib import AsyncExitStack, ExitStack, contextmanager
from dataclasses import replace

import paho.mqtt.client as paho
import pytest

from admin.cluster.formats import format_problem, old_components
from admin.cluster.states import StateView
from admin.stack import gateway, router, sink
from admin.stack.data_folder import locked_data_folder
from admin.stack.gateway import MqttAddress, gateway_part
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Supervisor
from bench.relay import KafkaRelay
from edge.mqtt.packets import Will
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import clients_of
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.live.peers import eventually
from tests.upgrade.release import FIFTH, LATEST, Release
from tests.upgrade.sessions import (
    QUEUED,
    SETTINGS,
    finish_exchanges,
    leave_exchanges_open,
    peer,
    queue_messages,
    receive_queued,
    wait_until_stored,
)

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

SECONDS = 180
TOPICS = KafkaTopics()


class Paho(paho.Client):
    """After a failed reconnect, Paho 2.1 forgets a PUBREC, and sends that message again under a released packet id."""

    def _messages_reconnect_reset_out(self):
        for message in list(self._out_messages.values()):
            if message.state == paho.mqtt_ms_resend_pubrel:
                message.state = paho.mqtt_ms_wait_for_pubcomp
        super()._messages_reconnect_reset_out()


@contextmanager
def persistent_client(address, client_id):
    """Paho, which reconnects and resends by itself."""
    client = Paho(paho.CallbackAPIVersion.VERSION2, client_id, clean_session=False)
    client.reconnect_delay_set(1, 1)
    client.connect(address.host, address.port)
    client.loop_start()
    try:
        yield client
    finally:
        client.disconnect()
        client.loop_stop()


class Publisher:
    """After a reconnect, Paho would send a new message ahead of those that it resends. This waits for them."""

    def __init__(self, client, topic, qos):
        self.client, self.topic, self.qos = client, topic, qos
        self.published = self.acknowledged = 0
        self._is_resending = False
        client.on_disconnect = lambda *_: setattr(self, "_is_resending", True)
        client.on_publish = lambda *_: setattr(self, "acknowledged", self.acknowledged + 1)

    def publish_up_to(self, end):
        if self.client.is_connected() and self.acknowledged == self.published:
            self._is_resending = False
        while self.published < end and not self._is_resending:
            self.client.publish(self.topic, self.published, self.qos)
            self.published += 1


class Traffic:
    """Numbered messages from a gateway at QoS 2, and from the edge at QoS 1."""

    def __init__(self, stack, gateways, edge):
        self.sent = 0
        self.received = {}
        self._stack = stack
        self.is_growing = True
        self.publishers = [
            Publisher(stack.enter_context(persistent_client(address, f"from-{name}")), f"traffic/{name}", qos)
            for address, name, qos in ((gateways[0], "gateway", 2), (edge, "edge", 1))
        ]

    async def subscribe(self, address, client_id, filter):
        received, granted = self.received.setdefault(client_id, []), []
        client = self._stack.enter_context(persistent_client(address, client_id))
        client.on_message = lambda _client, _data, message: received.append(
            (message.topic, message.payload.decode())
        )
        client.on_subscribe = lambda *_: granted.append(True)
        client.subscribe(filter, 2)
        await eventually(lambda: granted, f"the SUBACK of {client_id}")

    async def publish(self):
        while True:
            self.sent += self.is_growing
            for publisher in self.publishers:
                publisher.publish_up_to(self.sent)
            await asyncio.sleep(0.1)

    async def arrives(self, number):
        """Wait until every subscriber has this message from both publishers."""
        wanted = {(publisher.topic, str(number)) for publisher in self.publishers}
        for client_id, received in self.received.items():
            await eventually(
                lambda got=received: wanted <= set(got), f"message {number} at {client_id}", SECONDS
            )

    def payloads(self, client_id, topic):
        return [payload for at, payload in self.received[client_id] if at == topic]


async def sluicemq(kafka, *arguments):
    command = [sys.executable, "-m", "admin", *arguments, "--kafka", kafka]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
    done.stderr = " ".join(done.stderr.split())
    return done


async def finish_upgrade(kafka):
    return await sluicemq(kafka, "cluster", "upgrade")


async def wait_until_upgrade_is_due(kafka):
    """The release's stack kills a router whose handover takes 20 s. As the manual says, that one is then removed."""
    deadline = time.monotonic() + SECONDS
    while True:
        view = StateView.of((await asyncio.to_thread(SettingsLog(kafka, TOPICS).read)).reports())
        if not (old := old_components(view)):
            assert "sluicemq cluster upgrade" in format_problem(view)
            return
        assert time.monotonic() < deadline, old
        await sluicemq(kafka, "status", "--forget-router", "router")


async def upgrade_format(kafka, *, has_lists):
    await wait_until_upgrade_is_due(kafka)
    assert bool(await asyncio.to_thread(listed_kinds, kafka)) == has_lists
    async with asyncio.timeout(SECONDS):
        while (finished := await finish_upgrade(kafka)).returncode:
            # The oldest releases do not report a sink's stop, so it counts until its last report is overdue.
            assert "upgrade or stop sink sluicemq-sink." in finished.stderr


async def leave_wills_until_one_is_carried(kafka, address):
    """The owners learn of format 3 without a restart. Returns the wills' payloads."""
    payloads = []
    async with asyncio.timeout(SECONDS):
        while not await asyncio.to_thread(has_carried_will, kafka):
            payloads.append(f"after {len(payloads)}")
            will = Will("traffic/will", payloads[-1].encode(), 2)
            async with peer(address, client_id="leaving", will=will):
                pass
    return payloads


def has_carried_will(kafka):
    ends = Offsets(kafka).ends(TOPICS.sessions)
    partition = partition_of(b"leaving", len(ends))
    records = RangeReader(kafka).records(TOPICS.sessions, partition, 0, ends[partition])
    return any(record.key() == b"leaving" and record.headers() for record in records)


def listed_kinds(kafka):
    """The last headers' names of the list records in one partition."""
    records = RangeReader(kafka).records(TOPICS.persisted, 0, 0, Offsets(kafka).end(TOPICS.persisted, 0))
    return {record.headers()[-1][0] for record in records if len(clients_of(record.key().decode())) > 1}


@pytest.mark.parametrize("commit", [LATEST, pytest.param(FIFTH, marks=pytest.mark.long)])
async def test_a_rolling_upgrade_loses_nothing(tmp_path, commit):
    release = Release(commit, tmp_path / "release", SETTINGS)
    edge = MqttAddress("edge1", LOOPBACK, *free_ports(1))
    async with AsyncExitStack() as running:
        old = running.enter_context(release.stack(tmp_path / "data", gateways=2, partitions=1))
        data = running.enter_context(locked_data_folder(tmp_path / "new"))
        relay = running.enter_context(KafkaRelay(old.kafka))
        supervisor = running.enter_context(Supervisor(data.logs))

        async def start(part, milestone):
            supervisor.start(part)
            await asyncio.to_thread(supervisor.wait_for, part.name, milestone, router.SECONDS_TO_START)

        edge_part = gateway_part(edge, relay.bootstrap, None, SETTINGS, "edge")
        edge_part = replace(edge_part, command=[*edge_part.command, "--spool", str(tmp_path / "spool")])
        await start(replace(release.part(edge_part), name="old-edge"), gateway.ROUTED)

        open_deliveries = await leave_exchanges_open(old.mqtt[0])
        await queue_messages(old.mqtt[1])
        await wait_until_stored(old.store, QUEUED)
        traffic = Traffic(running.enter_context(ExitStack()), old.mqtt, edge)
        await traffic.subscribe(old.mqtt[1], "device", "traffic/#")
        await traffic.subscribe(old.mqtt[0], "app-reader", "traffic/#")
        await traffic.subscribe(old.mqtt[1], "worker", "$share/workers/traffic/#")
        await traffic.subscribe(edge, "remote", "traffic/#")
        for number in range(32):  # enough for lists of recipients
            await traffic.subscribe((*old.mqtt, edge)[number % 3], f"fleet-{number}", "traffic/#")
        for address in old.mqtt:
            await running.enter_async_context(
                peer(address, will=Will("traffic/will", address.node.encode(), 2))
            )
        publishing = asyncio.create_task(traffic.publish())
        running.callback(publishing.cancel)
        await traffic.arrives(20)

        assert (await sluicemq(old.kafka, "topics", "create", "--partitions", "1")).returncode == 0
        assert (await sluicemq(old.kafka, "topics", "repair")).returncode == 0
        for name, part, milestone in (
            ("router", router.router_part(data, old.kafka, 1, name="router2"), router.STARTED),
            ("sink", sink.sink_part(data, old.kafka, sink.Sinks(old.store)), sink.STARTED),
        ):
            await start(part, milestone)
            await asyncio.to_thread(old.stop_part, name)
            await traffic.arrives(traffic.sent)
        for address in old.mqtt:
            assert f"gateway {address.node}" in (await finish_upgrade(old.kafka)).stderr
            await asyncio.to_thread(old.stop_part, address.node)
            await start(gateway_part(address, old.kafka, old.store, SETTINGS), gateway.ROUTED)
            await traffic.arrives(traffic.sent)

        await upgrade_format(old.kafka, has_lists=commit == LATEST)
        async with asyncio.timeout(SECONDS):
            while await asyncio.to_thread(listed_kinds, old.kafka) != {"event", "filter"}:
                await traffic.arrives(traffic.sent + 20)
        await traffic.arrives(traffic.sent)
        wills = ["gw1", "gw2", *await leave_wills_until_one_is_carried(old.kafka, old.mqtt[0])]

        # The old edge acknowledges messages that only its spool has, and the new one must forward them.
        with relay.refusing():
            spooled = traffic.sent + 30
            await eventually(
                lambda: traffic.publishers[1].acknowledged > spooled, "PUBACKs without Kafka", SECONDS
            )
            await asyncio.to_thread(supervisor.stop_part, "old-edge")
            await start(edge_part, gateway.LISTENING)
            assert str(spooled) not in traffic.payloads("device", "traffic/edge")
        await traffic.arrives(traffic.sent)
        traffic.is_growing = False
        await traffic.arrives(traffic.sent - 1)

        everything = [str(number) for number in range(traffic.sent)]
        for client_id in traffic.received:
            assert traffic.payloads(client_id, "traffic/gateway") == everything, client_id
            assert list(dict.fromkeys(traffic.payloads(client_id, "traffic/edge"))) == everything, client_id
            assert traffic.payloads(client_id, "traffic/will") == wills, client_id
        await finish_exchanges(old.mqtt[1], *open_deliveries)
        await receive_queued(edge, QUEUED)
        assert [name for name in supervisor.names if supervisor.restarts(name)] == []
