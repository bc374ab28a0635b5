"""Real forwarders, relays and edge delivery around an in-memory Kafka whose records a test can hold or lose."""

import asyncio
from collections import defaultdict
from concurrent.futures import Future
from itertools import batched
from types import SimpleNamespace

from confluent_kafka import Message

from coordinator.forwarding.budget import QueueBudget
from coordinator.forwarding.cursor import PersistedLogCursor, decode_record
from coordinator.forwarding.outlets import Outlets
from coordinator.forwarding.partition import ForwardedPartition
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.forwarding.relay import Relay
from coordinator.forwarding.uplink_barrier import UplinkBarrier
from coordinator.leases import Leases
from coordinator.services import Services
from edge.gateway.delivery.devices.devices import Devices
from edge.gateway.delivery.devices.streams import Streams
from edge.gateway.delivery.read_ahead import DeliveryMemory
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.mqtt.events import DeliveryCompleted
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec
from sluicemq.contracts import persisted_record
from sluicemq.contracts.attachment_record import AttachmentRecord
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.leases import EdgeRecord, encode_edge
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.persisted_log import PartitionFold, Position, Repeats
from sluicemq.contracts.session_event import SharesAnnounced
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io.recipient_lists import Acknowledgement, RecipientLists
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.delivery.devices.client import FakeConnection, message_headers
from tests.links import FakeLink

TOPICS = KafkaTopics()
LISTS = RecipientLists(1, Sharing(2, 3))


def run_inline(_executor, function, *args):
    """Replaces `run_in_executor`, so that a number of loop iterations is all that a test waits for."""
    # Not a finished future: other tasks must run meanwhile, as they do with a real executor.
    future, result = Future(), function(*args)
    future.set_running_or_notify_cancel()
    asyncio.get_running_loop().call_soon(future.set_result, result)
    return asyncio.wrap_future(future)


class World:
    """One partition. It is also the forwarders' and relays' `BestEffortWriter`."""

    recent_bytes = 30_000
    """Room for one or two dozen records, so that loads come both from memory and from the log."""
    companions = ()
    """Further recipients of `route`, which then writes lists."""

    def __init__(self, store):
        self.store, self.log, self.edges = store, [], []
        self.in_transit = defaultdict(list)
        self.held, self.congested, self.written = set(), set(), []
        self.services, self.forwarders = Services(), []
        self._sources = 0
        self._ranges = OffsetRangeReader("unused", TOPICS.persisted)
        self.log_start = 0
        """Retention has deleted the records before it."""
        self._ranges._offsets = SimpleNamespace(
            end=lambda *_: len(self.log), starts=lambda *_: {0: self.log_start}
        )
        self._ranges._ranges = SimpleNamespace(records=self._records, batches=self._batches)
        self.reread = 0
        self.budget = QueueBudget(32 << 20)
        self.leases, self.uplink_end = Leases(SimpleNamespace(kafka="unused"), TOPICS.edges, 1), 0
        self.leases.catch_up = lambda: True
        self.add_forwarder()

    def _records(self, _topic, _partition, start, end):
        for record in self.log[max(start, self.log_start) : end]:
            self.reread += 1
            yield record

    def _batches(self, *range_):
        return map(list, batched(self._records(*range_), 3, strict=False))

    def _uplink_ends(self, uplinks):
        return dict.fromkeys(uplinks, self.uplink_end)

    def lease(self, node, **fields):
        """What the intake commits for an edge."""
        self.leases._apply(Message(key=node.encode(), value=encode_edge(EdgeRecord("boot", **fields))))

    def has_room(self, topic, _partition=0):
        return topic.name not in self.congested

    def write(self, topic, _partition, value, failed=None):
        self.in_transit[topic.name].append(value)
        self.written.append(SimpleNamespace(topic=topic.name, value=value, failed=failed))

    def add_forwarder(self, *, has_store=True):
        start = (
            self.store.partition_position(0) if has_store else Position(len(self.log), Repeats().to_json())
        )
        cursor = PersistedLogCursor(0, start, Counters(), self.recent_bytes)
        outlets = Outlets(TOPICS, self.services, self)
        end, uplinks = (
            len(self.log),
            UplinkBarrier(self.leases, SimpleNamespace(ends_of=self._uplink_ends), TOPICS),
        )
        self.forwarders.append(
            ForwardedPartition(
                cursor, self.store, self._ranges, outlets, end, self.append, self.budget, uplinks
            )
        )

    def move_partition(self, *, has_store=True):
        self.close()
        self.add_forwarder(has_store=has_store)

    def close(self):
        while self.forwarders:
            self.forwarders.pop().close()

    def append(self, key, value, headers):
        self.log.append(Message(partition=0, offset=len(self.log), key=key, value=value, headers=headers))

    def route(self, count, qos=1, first=None, client_id="c", padding=0):
        """Messages as the router writes them; with `first`, duplicates from that source offset on."""
        start = self._sources if first is None else first
        payloads = [b"%d" % number + bytes(padding) for number in range(start, start + count)]
        for number, payload in enumerate(payloads, start):
            for target in LISTS.targets([client_id, *self.companions]):
                self.append(target.encode(), payload, message_headers((0, number), qos))
        self._sources = max(self._sources, start + count)
        return payloads

    def event(self, kind, *offsets):
        self.append(b"c", *persisted_record.encode_event(kind, offsets))

    def sink(self, up_to=None):
        fold = PartitionFold(self.store.partition_position(0))
        for record in self.log[fold.next_offset : up_to]:
            fold.take_all(decode_record(record))
        self.store.write(0, fold.batch(smallest_body=1, log_start=self.log_start))

    def consume(self, topic):
        return [] if topic in self.held else self.in_transit.pop(topic, [])

    async def run(self, steps=60):
        for _ in range(steps):
            values = self.consume(TOPICS.attachments)
            for forwarder in self.forwarders:
                if TOPICS.persisted not in self.held:
                    forwarder.take(self.log[forwarder.cursor.position :], len(self.log))
                for value in values:
                    for update in messages.decode(AttachmentRecord, value).updates:
                        forwarder.update(update)
            for edge in self.edges:
                edge.step()
            await asyncio.sleep(0)


class Edge:
    """An edge with one client, and its coordinator's relay."""

    def __init__(
        self, world, node="gw1", max_queued=1_000, max_bytes=1 << 20, *, is_local=False, memory=128 << 20
    ):
        self.world, self.result, self.fenced_logs = world, Result(), set(Log)
        self.declined, self.decline_result = [], Result()
        self.local, self.deduplication, self.counters = (
            LocalSubscriptions(),
            DeduplicationOffsets(),
            Counters(),
        )
        services = world.services if is_local else Services()
        forwarder = SimpleNamespace(partition=lambda _: world.forwarders[-1], on_assigned=lambda _: None)
        self.relay = Relay(services, TOPICS.of_attachments(1), world, forwarder if is_local else None)
        self.link = FakeLink(services, node=node, is_remote=not is_local)
        config = SimpleNamespace(
            node=node,
            connection="unused",
            topics=TOPICS,
            max_queued=max_queued,
            max_queued_bytes=max_bytes,
            delivery_buffer_bytes=memory,
            batch_delay=0,
        )
        context = SimpleNamespace(
            config=config, incarnation="boot", counters=self.counters, link=self.link, messages=self
        )
        self.memory = DeliveryMemory(memory, self.counters)
        self.devices = Devices(
            context,
            self.local,
            Streams(context, self.deduplication, SimpleNamespace(active=None)),
            self,
            self.memory,
        )
        world.edges.append(self)

    def follow(self, topic, take):
        self.downlink, self._take = topic, take

    def send(self, _client_id, event, done):
        """As `SessionEvents`, for declined and announced messages."""
        if self.decline_result.error is None and not isinstance(event, SharesAnnounced):
            self.declined += (self.world.log[offset].value() for offset in event.offsets)
        asyncio.get_running_loop().call_soon(done, self.decline_result)

    def step(self):
        self.relay.heartbeat(0)
        self._take([Message(value=value) for value in self.world.consume(self.downlink)])
        appended, self.link.appended = self.link.appended, []
        assert all(record.connection_id == FakeConnection.id for record in appended)
        results = [
            (record, self.result if record.log in self.fenced_logs else Result()) for record in appended
        ]
        accepted = [
            Acknowledgement(record.key, record.value, record.headers)
            for record, result in results
            if not result.error
        ]
        for merged, _ in LISTS.merge(accepted):
            self.world.append(*merged)
        for record, result in results:
            record.done(result)

    def change_coordinator(self):
        services = Services()
        self.relay = Relay(services, TOPICS.of_attachments(1), self.world, None)
        self.link.change_coordinator(services)

    def open(self, receive_maximum=10, client_id="c", sent_at_qos_2=(), handle=None):
        self.client = FakeConnection(client_id, receive_maximum)
        self.client.handle = handle
        self.local.add(self.client, "a", Subscription(2))
        self.devices.open(self.client, sent_at_qos_2)

    async def connect(self, sent=(), **options):
        self.open(**options)
        self.devices.attach(self.client, sent)
        await self.world.run()

    async def disconnect(self):
        settled = asyncio.Event()
        sent = self.devices.detach(self.client, settled.set)
        await self.world.run()
        assert settled.is_set()
        return sent

    def answer(self, *packets):
        for event in self.client.answer(*packets):
            feed = self.client.feed
            handle = feed.completed if isinstance(event, DeliveryCompleted) else feed.received
            handle(event)
            feed.pump()

    async def next(self):
        await self.world.run()
        return self.client.packets()

    def acknowledge(self, packets):
        """Answer as a client would; returns the payloads."""
        for packet in packets:
            kind = (PubAck, PubRec)[packet.qos - 1] if isinstance(packet, Publish) else PubComp
            self.answer(kind(packet.packet_id))
        return [packet.payload for packet in packets if isinstance(packet, Publish)]

    async def drain(self):
        payloads = []
        while packets := self.client.packets() or await self.next():
            payloads += self.acknowledge(packets)
        return payloads
