"""Scripts for the simulation alone, in which one request or component is late. Time is virtual."""

import asyncio
from concurrent.futures import Future

import pytest
from confluent_kafka import KafkaError

from admin.stack.embedded import StackOptions
from edge.client import ConnectionLostError
from edge.mqtt.properties import Properties
from tests.live.peers import Peer, eventually, peer
from tests.simulation.kafka.admin import AdminClient
from tests.simulation.kafka.client import failure
from tests.stacks import disposable_stack

KEPT = {"clean_start": False, "properties": Properties(session_expiry_interval=3_600)}
IN_TRANSIT = 3.0


@pytest.fixture
def stack(tmp_path):
    settings = {"SLUICEMQ_APPLICATION_CLIENTS": "app.*", "SLUICEMQ_APP_REMOVAL_DELAY_SEC": "1"}
    options = StackOptions(tmp_path, gateways=2, batch_seconds=5, gateway_settings=settings)
    with disposable_stack(options) as stack:
        yield stack


async def admitted(address, client_id):
    while True:
        try:
            return await Peer.connect(address, client_id=client_id, **KEPT)
        except ConnectionLostError:
            await asyncio.sleep(5)


@pytest.mark.parametrize("restarts", [False, True], ids=["same owner", "new owner"])
async def test_a_late_deletion_spares_the_queue_of_an_application_that_has_returned(
    stack, monkeypatch, restarts
):
    gw1, gw2 = stack.mqtt
    late = []

    def time_out(_admin, topics, **_options):
        monkeypatch.undo()
        late.append(topics)
        unanswered = Future()
        unanswered.set_exception(failure(KafkaError._TIMED_OUT))
        return dict.fromkeys(topics, unanswered)

    monkeypatch.setattr(AdminClient, "delete_topics", time_out)
    async with peer(gw1, client_id="app1", properties=Properties(session_expiry_interval=1)):
        pass
    await eventually(lambda: late, "the owner deletes the topic", 120)
    for node in ("gw1", "gw2") if restarts else ():
        await asyncio.to_thread(stack.wait_restarted, node, stack.kill(node))

    returned = await asyncio.wait_for(admitted(gw1, "app1"), 120)
    await returned.subscribe("jobs", qos=1)
    await returned.client.disconnect()
    async with peer(gw2) as publisher:
        await publisher.publish("jobs", "queued")
    await asyncio.sleep(IN_TRANSIT)
    AdminClient({}).delete_topics(late[0])
    await asyncio.sleep(IN_TRANSIT)
    async with peer(gw1, client_id="app1", **KEPT) as resumed:
        assert await resumed.payloads() == ["queued"]
