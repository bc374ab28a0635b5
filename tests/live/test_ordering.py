"""Sparkplug B edge nodes stay in sequence across their topics, on several partitions (docs/ordering.md)."""

import asyncio
from collections import defaultdict

import pytest

from edge.mqtt.packets import Publish, Will
from tests.live.peers import V3_1_1
from tests.live.raw import raw_connection

pytestmark = pytest.mark.integration

NODES = 12
QOS_CYCLES = [(0,), (2, 1), (2, 0, 1)]
TOPICS = ["NBIRTH/{}", "DBIRTH/{}/a", "DBIRTH/{}/b", *["DDATA/{}/a", "NDATA/{}", "DDATA/{}/b"] * 3]
SEQUENCE = list(range(len(TOPICS) + 1))  # the will is last


async def run_edge_node(gateway, group, number):
    """Publish without waiting for acknowledgements, then close without DISCONNECT. Odd nodes are persistent."""
    levels = QOS_CYCLES[number % len(QOS_CYCLES)]
    will = Will(f"{group}/NDEATH/n{number}", b"%d" % SEQUENCE[-1], 1)
    async with raw_connection(gateway, 4, will=will, clean_start=number % 2 == 0) as node:
        acknowledgements = 0
        for seq, topic in enumerate(TOPICS):
            qos = levels[seq % len(levels)]
            acknowledgements += qos > 0
            name = f"{group}/{topic.format(f'n{number}')}"
            node.send(
                Publish(name, b"%d" % seq, qos=qos, retain=seq % 4 == 0, packet_id=seq + 1 if qos else 0)
            )
        for _ in range(acknowledgements):
            assert await node.packet()


@pytest.mark.also_real
@pytest.mark.parametrize("root", ["customers/acme/", ""], ids=["of a tenant", "plain"])
async def test_every_kind_of_subscriber_gets_each_node_in_sequence(connect, gw1, gw2, unique, root):
    group, hosts = f"{root}spBv1.0/{unique('group')}", {}
    for kind in ("clean", "device", "app"):
        for qos in (0, 2):
            client_id = unique(kind).replace("-", "x")
            hosts[kind, qos] = await connect(gw2, V3_1_1, client_id, clean_start=kind == "clean")
    await asyncio.gather(*(host.subscribe(f"{group}/#", qos=qos) for (_, qos), host in hosts.items()))
    await asyncio.gather(*(run_edge_node(gw1, group, number) for number in range(NODES)))

    for name, host in hosts.items():
        messages = await host.take(NODES * len(SEQUENCE))
        assert sorted(int(message.payload) for message in messages) == sorted(SEQUENCE * NODES), name
        streams = defaultdict(list)  # QoS 0 deliveries are not ordered against those at QoS 1 and 2
        for message in messages:
            streams[message.topic.removeprefix(root).split("/")[3], message.qos > 0].append(
                int(message.payload)
            )
        assert streams == {key: sorted(stream) for key, stream in streams.items()}, name

    retained = {f"{group}/{topic.format(f'n{number}')}" for topic in TOPICS[::4] for number in range(NODES)}
    await asyncio.gather(*(hosts["clean", 0].publish(topic, retain=True) for topic in retained))
