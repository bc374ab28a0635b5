"""A spooling edge on a real Kafka: killed while it acknowledges and forwards, or out of room."""

import asyncio
import signal
from contextlib import suppress

import pytest

from admin.stack.gateway import LISTENING, MqttAddress, gateway_part
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Supervisor
from bench.relay import KafkaRelay
from edge.mqtt.packets import Connect, Publish, PubRel
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.writing import write_packet
from tests.edge.gateway.link.test_on_kafka import published
from tests.live.peers import Peer, eventually, within

pytestmark = pytest.mark.system

CONNACK, PUBREC = 0x20, 0x50
WINDOW = 50


class Sensor:
    """Publishes numbers at QoS 2 in a persistent session, and resends what is open as MQTT requires."""

    def __init__(self, address):
        self.address, self.count, self.open = address, 0, {}

    async def publish(self, more, at_last=lambda: None):
        """Returns when all are complete or the connection has ended."""
        reader, writer = await asyncio.open_connection(self.address.host, self.address.port)

        def send(*packets):
            writer.write(b"".join(write_packet(packet, ProtocolVersion.V3_1_1) for packet in packets))

        send(Connect("sensor", ProtocolVersion.V3_1_1, clean_start=False))
        assert await reader.readexactly(4) == bytes([CONNACK, 2, self.count > 0, 0])
        send(*self.open.values())
        last = self.count + more
        with suppress(EOFError, ConnectionError):
            while self.open or self.count < last:
                while len(self.open) < WINDOW and self.count < last:
                    number = self.count = self.count + 1
                    packet_id = (
                        number % (2 * WINDOW) + 1
                    )  # reused, so that a stale exchange would lose a message
                    send(Publish("t", b"%d" % number, 2, packet_id=packet_id))
                    self.open[packet_id] = Publish("t", b"%d" % number, 2, dup=True, packet_id=packet_id)
                kind, _, _, packet_id = await reader.readexactly(4)
                if kind == PUBREC and self.count == last and at_last():
                    break  # as if this PUBREC were lost
                if kind == PUBREC:
                    self.open[packet_id] = PubRel(packet_id)
                    send(PubRel(packet_id))
                else:
                    del self.open[packet_id]
        writer.close()


async def test_qos_2_arrives_once_and_in_order_through_kills_online_and_offline(cluster, start, tmp_path):
    await start("coordinator", role="coordinator")
    address = MqttAddress("edge", LOOPBACK, *free_ports(1))
    sensor = Sensor(address)
    settings = {"SLUICEMQ_SPOOL": str(tmp_path / "spool"), "SLUICEMQ_SPOOL_QOS2": "true"}

    async def publish_and_kill():
        restarts = supervisor.restarts("edge")
        await sensor.publish(500, lambda: supervisor.signal("edge", signal.SIGKILL) or True)
        await asyncio.to_thread(supervisor.wait_for_restart, "edge", restarts, LISTENING, 60)

    async def forwarded():
        while sensor.open:
            await sensor.publish(0)
        while str(sensor.count) not in (found := await published(cluster, "t")):
            pass
        return found

    with KafkaRelay(cluster.kafka) as relay, Supervisor(tmp_path) as supervisor:
        part = gateway_part(address, relay.bootstrap, settings=settings, role="edge")
        part.command.extend(["--topic-prefix", cluster.topics.prefix])
        async with asyncio.timeout(80):
            with relay.refusing():
                supervisor.start(part)
                await asyncio.to_thread(supervisor.wait_for, "edge", LISTENING, 60)
                await publish_and_kill()
            await forwarded()
            await publish_and_kill()
            assert await forwarded() == [str(number) for number in range(1, 1_001)]
        await asyncio.to_thread(supervisor.stop)


async def test_a_full_edge_answers_pings_and_recovers(cluster, start, tmp_path):
    await start("coordinator", role="coordinator")
    with KafkaRelay(cluster.kafka) as relay:
        edge, address = await start(
            "edge", role="edge", kafka=relay.bootstrap, spool=tmp_path, spool_max_bytes=1 << 20
        )
        peer, payloads = await Peer.connect(address), [str(number).ljust(50_000) for number in range(25)]
        with relay.stalled():
            results = [peer.client.publish("t", payload.encode(), 1) for payload in payloads]
            await eventually(edge.spool.indicators.components["spool"], "the limit")
            await within(peer.client.ping())
            assert sum(result.done() for result in results) == 20
        assert await within(asyncio.gather(*results)) == [0] * 25
        await within(edge.spool.forwarded())
        assert await published(cluster, "t") == payloads
        await edge.stop()
