"""A gateway that must not run, or cannot work, exits or reports it (I16)."""

import asyncio
import os
import subprocess
import sys

import pytest

from admin.stack.gateway import LISTENING, MqttAddress, gateway_part
from admin.stack.ports import LOOPBACK, free_ports
from coordinator.errors import DuplicateNodeError
from coordinator.shares.dispatcher import Dispatcher
from edge.mqtt.packets import Subscription
from sluicemq.contracts import state_record
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.groups import stalls
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.telemetry.node import status_reporter
from sluicemq.telemetry.node.observed import Observed
from tests.coordinator.sessions.test_cluster import join
from tests.live.peers import eventually
from tests.live.raw import raw_connection

pytestmark = pytest.mark.system

_RUN = """
import sys
from unittest.mock import Mock
import sluicemq.kafka_io.appender, sluicemq.kafka_io.reader
from edge.gateway.settings.config import GatewayConfig
from admin.node.server import run
from sluicemq.kafka_io import KafkaError, KafkaException, Producer

fail = Mock(side_effect=KafkaException(KafkaError(KafkaError._FATAL, "injected", fatal=True)))
if sys.argv[3] == "reader":
    sluicemq.kafka_io.reader.poll_batch = fail
else:
    broken = type("Broken", (Producer,), {"poll": fail, "flush": fail})
    sluicemq.kafka_io.appender.new_producer = lambda *_, **__: broken({"bootstrap.servers": sys.argv[1]})
run(GatewayConfig(node="gw1", kafka=sys.argv[1], topic_prefix=sys.argv[2], port=0))
"""


@pytest.mark.long_repeats
@pytest.mark.parametrize("component", ["producer", "reader"])
async def test_a_fatal_error_ends_the_process(cluster, component):
    arguments = (sys.executable, "-c", _RUN, cluster.kafka, cluster.topics.prefix, component)
    process = await asyncio.create_subprocess_exec(*arguments, stderr=asyncio.subprocess.PIPE)
    try:
        _, errors = await asyncio.wait_for(process.communicate(), 90)
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 1
    assert b"The node exits" in errors
    assert b"injected" in errors


async def test_a_duplicate_node_id_is_rejected_before_it_writes(cluster, start):
    _, address = await start("gw1")
    client = await join(address, "client", clean_start=True)
    await client.subscribe(Subscription("t", 1))
    offsets = Offsets(cluster.kafka)
    before = offsets.ends(cluster.topics.subscriptions)
    with pytest.raises(DuplicateNodeError, match="gw1 is in use"):
        await start("gw1")
    assert offsets.ends(cluster.topics.subscriptions) == before
    await client.ping()


async def test_a_stalled_dispatcher_shows_in_the_probe_and_the_state_record(cluster, start, monkeypatch):
    def load(*_):
        raise KafkaNotReadyError("injected")

    monkeypatch.setattr(Dispatcher, "load", load)
    monkeypatch.setattr(stalls, "STALLED_SECONDS", 0.0)
    monkeypatch.setattr(status_reporter, "_LASTING_MS", 0)
    gateway, _ = await start("gw1", state_interval=0.2, store=None)
    observed = Observed("gw1", "combined", None)
    observed.watch(gateway.edge.indicators)
    topic = cluster.topics.states
    offsets = Offsets(cluster.kafka)
    reader = RangeReader(cluster.kafka)

    def is_reported():
        records = reader.latest(topic, 0, 0, offsets.end(topic))
        states = [
            state_record.decode(record.key(), record.value())
            for record in records
            if record.key() == b"gateway/gw1"
        ]
        return any("injected" in check.reason for state in states for check in state.failing)

    await eventually(is_reported, "the state record")
    assert "injected" in observed.ready.failures()["shares"].reason
    assert not observed.live.failures()


async def test_sigterm_drains_the_clients_first(cluster):
    address = MqttAddress("gw1", LOOPBACK, *free_ports(1))
    settings = {"TB_KAFKA_TOPIC_PREFIX": cluster.topics.prefix, "SLUICEMQ_DRAIN_SEC": "600"}
    part = gateway_part(address, cluster.kafka, settings=settings)
    process = await asyncio.create_subprocess_exec(
        *part.command, env=os.environ | part.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    try:
        while LISTENING not in (line := (await process.stdout.readline()).decode()):
            assert line, "the gateway has exited"
        async with raw_connection(address, 5) as raw:
            process.terminate()
            assert (await raw.until_end())[2] == 0x9C
        await asyncio.wait_for(process.communicate(), 90)
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 0
