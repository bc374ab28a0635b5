"""Large packets on a real Kafka, without a router."""

import asyncio
from contextlib import closing

import pytest
from typer.testing import CliRunner

from admin.cli.topics import app
from edge.mqtt import packets
from edge.mqtt.properties import Properties
from edge.mqtt.writing import write_packet
from routing.size_guard import SizeLimits, size_limits
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.record_limits import check_packet_limit, record_limit
from sluicemq.kafka_io.topics import create_topics
from tests.live.peers import V5, Peer, eventually

pytestmark = pytest.mark.integration

MIB = 1 << 20


@pytest.mark.parametrize("cluster", [4], indirect=True)  # as `topics check` expects
async def test_the_packet_limit_is_raised_with_the_topics(cluster, start):
    kafka, topics = cluster.kafka, cluster.topics
    create_topics(kafka, [topics.of_application("old")])
    with pytest.raises(KafkaNotReadyError, match=f"topics repair .* --max-packet-size {16 * MIB}"):
        check_packet_limit(kafka, topics, 16 * MIB)
    arguments = ["--kafka", kafka, "--topic-prefix", topics.prefix]
    for command in (["repair", "--max-packet-size", str(16 * MIB)], ["check"]):
        result = CliRunner().invoke(app, command + arguments)
        assert result.exit_code == 0, result.output

    gateway, address = await start("gw1", max_packet_size=16 * MIB)
    assert record_limit(kafka, topics.downlink("gw1")) == 18 * MIB
    assert size_limits(kafka, topics, ["missing"], exact_guard=True) == SizeLimits(18 * MIB)
    peer, payload = await Peer.connect(address), bytes(16 * MIB - 30)
    assert await peer.publish("$delayed/0/t", payload, retain=True) == 0
    await eventually(lambda: gateway.counters.delayed_published, "the scheduler")
    await peer.subscribe("t", qos=1)
    assert len((await peer.take())[0].payload) == len(payload)
    peer.client.drop()

    reader, writer = await asyncio.open_connection(address.host, address.port)
    will = packets.Will("t", b"", properties=Properties(user_properties=(("", ""),) * 60_000))
    with closing(writer):
        writer.write(write_packet(packets.Connect("c", V5, will=will), V5))
        assert (await reader.readexactly(4))[3] == 0x95
