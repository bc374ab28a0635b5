"""What a broadcast costs the link of a site with many devices."""

import asyncio
import os
from contextlib import closing

import pytest

from admin.stack.embedded import StackOptions
from edge.mqtt.properties import Properties
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from tests.stacks import disposable_stack

pytestmark = pytest.mark.integration

IMAGE_BYTES = (1 << 20) - 1_000


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    options = StackOptions(tmp_path_factory.mktemp("site"), gateways=1, edges=1, client_partitions=32)
    with disposable_stack(options) as stack:
        yield stack


def bytes_for(stack, edge):
    """All that the cluster has written for an edge, but the answers to its requests."""
    offsets, total = Offsets(stack.kafka, committed=False), 0
    for topic in (stack.topics.downlink(edge), stack.topics.persisted_downlink(edge)):
        with closing(RangeReader(stack.kafka).records(topic, 0, 0, offsets.end(topic))) as records:
            total += sum(len(record.value() or b"") for record in records)
    return total


@pytest.mark.also_real
@pytest.mark.parametrize("devices", [50, 400], ids=["single records", "lists"])
async def test_an_image_crosses_the_link_once_for_all_partitions(stack, connect, topic, devices):  # I25
    gateway, edge = stack.mqtt
    lasting = {"clean_start": False, "properties": Properties(session_expiry_interval=60)}
    site = await asyncio.gather(*(connect(edge, **lasting) for _ in range(devices)))
    await asyncio.gather(*(device.subscribe(topic, qos=1) for device in site))
    before = await asyncio.to_thread(bytes_for, stack, edge.node)
    image = os.urandom(IMAGE_BYTES)
    await (await connect(gateway)).publish(topic, image)
    for device in site:
        [message] = await device.take()
        assert message.payload == image
    assert await asyncio.to_thread(bytes_for, stack, edge.node) - before < 1.5 * (1 << 20)
