"""A gateway on a Kafka that limits its byte rate."""

import asyncio
import os
import time
from contextlib import closing

import pytest
from kafka.protocol.admin import AlterClientQuotasRequest

from coordinator.monitoring.checks import STALLED_SECONDS
from edge.client import Client
from edge.mqtt.packets import Connect
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from tests.coordinator.publishing.test_batch_publisher import records

pytestmark = pytest.mark.system

BYTES_PER_SECOND = 30_000
# Kafka averages over 10 s. It accepts what a client writes beyond that, and then holds it back for 10 s per 300 kB.
PAYLOAD_BYTES = (600_000, 100, 100)


@pytest.fixture
def quota(kafka):
    """Limit each client id's writes."""
    entry = AlterClientQuotasRequest.EntryData

    def alter(remove):
        everyone = entry.EntityData(entity_type="client-id", entity_name=None)
        rate = entry.OpData(key="producer_byte_rate", value=float(BYTES_PER_SECOND), remove=remove)
        request = AlterClientQuotasRequest(entries=[entry(entity=[everyone], ops=[rate])])

        async def send():
            return await admin._manager.send(request)  # kafka-python has no method for this request

        with closing(new_python_admin(kafka.bootstrap, 60)) as admin:
            assert admin._manager.run(send).entries[0].error_code == 0

    alter(remove=False)
    yield
    alter(remove=True)


@pytest.mark.usefixtures("quota")
async def test_a_quota_delays_acknowledgements_and_is_no_outage(cluster, start, caplog):
    fatal = []
    gateway, address = await start("gw1", on_fatal=fatal.append)
    client = await Client.connect(address.host, address.port, Connect("meter", ProtocolVersion.V5))
    payloads = [os.urandom(size) for size in PAYLOAD_BYTES]
    failures, waits = set(), []

    for payload in payloads:
        sent_at, acknowledged = time.monotonic(), client.publish("plant/1", payload, qos=1)
        while not acknowledged.done():
            checks = gateway.edge.indicators.components.values()
            failures |= {failure.reason for check in checks if (failure := check())}
            await asyncio.wait([acknowledged], timeout=0.1)
        assert acknowledged.result() == 0
        waits.append(time.monotonic() - sent_at)
    await client.disconnect()

    assert max(waits) > STALLED_SECONDS, "the quota has not applied"
    assert (failures, fatal) == (set(), [])
    stored = await asyncio.to_thread(records, cluster, cluster.topics.publishes)
    assert [record.value() for record in stored if record.key() == b"plant/1"] == payloads
    assert "quota" in caplog.text
