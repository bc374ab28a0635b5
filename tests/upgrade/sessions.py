"""State that clients leave with one release, and expect to find with the next."""

from contextlib import asynccontextmanager, closing

from edge.mqtt.packets import PubComp, Publish, PubRec, PubRel
from sluicemq.contracts.partitioner import partition_of
from sluicemq.stores import open_store
from tests.live.device import device, numbered, publish_all
from tests.live.peers import Peer, eventually, within

SETTINGS = {"SLUICEMQ_APPLICATION_CLIENTS": "app.*"}
OFFLINE = {"sleeper": "queue", "app-sleeper": "queue", "member": "$share/group/queue"}
"""Client id → filter."""
QUEUED = numbered("queued", 20)
PERSISTED_PARTITIONS = 4


@asynccontextmanager
async def peer(gateway, **fields):
    connected = await within(Peer.connect(gateway, **fields))
    try:
        yield connected
    finally:
        connected.client.drop()
        await connected.client.ended


async def leave_exchanges_open(gateway):
    """The sender releases neither message. The receiver answers the first with PUBREC only, the second not at all."""
    async with device(gateway, "receiver") as receiver, device(gateway, "sender") as sender:
        await receiver.subscribe("exchange")
        for packet_id in (1, 2):
            sender.raw.send(Publish("exchange", b"%d" % packet_id, 2, packet_id=packet_id))
            assert await sender.next() == PubRec(packet_id)
        released, unanswered = await receiver.next(), await receiver.next()
        receiver.raw.send(PubRec(released.packet_id))
        assert await receiver.next() == PubRel(released.packet_id)
    return released.packet_id, unanswered.packet_id


async def finish_exchanges(gateway, released, unanswered):
    async with device(gateway, "receiver") as receiver, device(gateway, "sender") as sender:
        assert receiver.session_present
        assert sender.session_present
        assert await receiver.next() == PubRel(released)
        assert await receiver.next() == Publish("exchange", b"2", 2, dup=True, packet_id=unanswered)
        receiver.raw.send(PubComp(released))
        receiver.raw.send(PubRec(unanswered))
        assert await receiver.next() == PubRel(unanswered)
        receiver.raw.send(PubComp(unanswered))

        sender.raw.send(Publish("exchange", b"2", 2, dup=True, packet_id=2))
        assert await sender.next() == PubRec(2)
        for packet_id in (1, 2):
            sender.raw.send(PubRel(packet_id))
            assert await sender.next() == PubComp(packet_id)
        # A duplicate would arrive before this message.
        sender.raw.send(Publish("exchange", b"3", 2, packet_id=2))
        assert await receiver.take(1) == ["3"]


async def queue_messages(gateway):
    for client_id, filter in OFFLINE.items():
        async with device(gateway, client_id) as client:
            await client.subscribe(filter)
            await client.leave()
    async with peer(gateway) as publisher:
        await publisher.publish("state", "retained", retain=True)
        await publish_all(publisher, "queue", QUEUED, 2)


async def wait_until_stored(url, payloads):
    partition = partition_of(b"sleeper", PERSISTED_PARTITIONS)
    with closing(open_store(url)) as store:

        def stored():
            return [message.value.decode() for message in store.backlog(partition, "sleeper").messages]

        await eventually(lambda: stored() == payloads, "the sink has stored the queue", 180)


async def receive_queued(gateway, payloads):
    for client_id in OFFLINE:
        async with device(gateway, client_id) as client:
            assert client.session_present
            assert await client.take(len(payloads)) == payloads, client_id
            await client.leave()
    async with peer(gateway) as subscriber:
        await subscriber.subscribe("state")
        assert await subscriber.payloads() == ["retained"]
