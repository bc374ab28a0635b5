"""The bridges of docs/cloud-bridges.md, against stand-ins that enforce the limits which those services publish."""

import asyncio
import ssl
import time
from collections import deque
from dataclasses import dataclass

import pytest

from admin.stack.ports import LOOPBACK
from bench.certificates import write_certificates
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import PacketType
from tests.docs.test_integrations import blocks
from tests.edge.integrations.conftest import connect, local, ours  # noqa: F401 - fixtures
from tests.edge.integrations.stand_in import Answer, StandIn
from tests.edge.integrations.systems import integrating
from tests.live.peers import eventually

pytestmark = pytest.mark.integration

CLOSE = Answer(PacketType.DISCONNECT)


@dataclass
class Limits:
    alpn: str | None
    packet_bytes: int
    filters_per_packet: int
    subscribes_per_second: int
    longest_keep_alive: int
    publishes_per_second: int = 100
    in_flight: int = 100
    subscriptions: int = 50
    levels: int = 8
    topic_bytes: int = 256


AWS = Limits("x-amzn-mqtt-ca", 128 << 10, 8, 200, 1_200)
EVENT_GRID = Limits(None, 512 << 10, 10, 5, 1_160)


class Service(StandIn):
    """It closes the connection on anything beyond a limit, and records which."""

    def __init__(self, limits):
        announced = Properties(
            maximum_packet_size=limits.packet_bytes, maximum_qos=1, receive_maximum=limits.in_flight
        )
        super().__init__("plant7", announced)
        self.limits, self.exceeded = limits, []
        self._times = {"publishes": deque(), "subscribes": deque()}
        self.on_connect, self.on_publish, self.on_subscribe = self._connect, self._publish, self._subscribe

    def _check(self, **holds):
        self.exceeded += (broken := [name for name, is_within in holds.items() if not is_within])
        return CLOSE if broken else None

    def _count(self, kind):
        times = self._times[kind]
        times.append(time.monotonic())
        while times[-1] - times[0] > 1:
            times.popleft()
        return len(times)

    def _connect(self, packet):
        return self._check(
            client_id=packet.client_id == self.client_id,
            keep_alive=packet.keep_alive <= self.limits.longest_keep_alive,
            user_properties=not packet.properties.user_properties,
        )

    def _publish(self, packet):
        return self._check(
            qos=packet.qos < 2,
            size=len(packet.payload) <= self.limits.packet_bytes,
            topic=packet.topic.count("/") < self.limits.levels
            and len(packet.topic.encode()) <= self.limits.topic_bytes,
            rate=self._count("publishes") <= self.limits.publishes_per_second,
            retain=not packet.retain,  # one a second for each topic on AWS; in 3.1.1, none on Event Grid
        )

    def _subscribe(self, packet):
        return self._check(
            filters=len(packet.subscriptions) <= self.limits.filters_per_packet,
            subscriptions=len(self.filters | {subscription.filter for subscription in packet.subscriptions})
            <= self.limits.subscriptions,
            subscribes=self._count("subscribes") <= self.limits.subscribes_per_second,
        )


@pytest.mark.parametrize(("block", "limits"), [(0, AWS), (1, EVENT_GRID)], ids=["AWS IoT Core", "Event Grid"])
async def test_the_bridge_stays_within_the_limits(tmp_path, local, ours, block, limits):  # noqa: F811
    files, service, protocols = write_certificates(tmp_path), Service(limits), set()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_verify_locations(files.authority)
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(files.broker)
    tls.set_alpn_protocols([limits.alpn or "mqtt"])
    for name in "plant7.crt", "plant7.key":
        (tmp_path / name).write_bytes(files.client.read_bytes())
    async with await asyncio.get_running_loop().create_server(service.protocol, LOOPBACK, ssl=tls) as server:
        text = blocks("cloud-bridges.md", "toml")[block]
        address = text.partition("mqtts://")[2].partition('"')[0]
        more = "".join(f'{{ filter = "more/{number}", direction = "in" }},' for number in range(49))
        text = text.replace(address, f"{LOOPBACK}:{server.sockets[0].getsockname()[1]}")
        text = text.replace("topics = [", f'ca_file = "authority.pem"\ntopics = [{more}')
        await ours.subscribe("config/#")
        async with integrating(tmp_path, local, text) as stats:
            protocols.add(service.connection.transport.get_extra_info("ssl_object").selected_alpn_protocol())
            service.add("plant7/config/limit", b"9")
            assert [(message.topic, message.payload) for message in await ours.take()] == [
                ("config/limit", b"9")
            ]
            await ours.publish("site/large", bytes(600_000))
            await ours.publish("site/a/b/c/d/e/f/g", "too deep")
            await asyncio.gather(
                *(ours.publish("site/oslo", str(number), retain=True) for number in range(250))
            )
            await eventually(lambda: stats.dead_letters == 2 and stats.forwarded >= 251, "all messages", 60)
        service.disconnect()
    arrived = [int(message.payload) for message in service.received if message.topic == "plant7/site/oslo"]
    assert list(dict.fromkeys(arrived)) == list(range(250))
    assert (set(service.exceeded), len(service.filters), protocols) == ({"topic"}, 50, {limits.alpn})
