"""One client's filters cost linear work, a bounded amount per loop iteration, and few Kafka round trips (I10)."""

import asyncio
from unittest.mock import Mock

import pytest

from coordinator.subscriptions.requests import SubscriptionRequests
from coordinator.subscriptions.state import SubscriptionState
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.retained.service import RetainedDelivery
from edge.gateway.subscriptions.share_members import ShareMembers
from edge.gateway.subscriptions.work_queue import BATCH, WINDOW
from edge.mqtt.events import SubscribeReceived, UnsubscribeReceived
from edge.mqtt.packets import Subscribe, Subscription, Unsubscribe
from edge.mqtt.states import State
from sluicemq.contracts import session_event, subscription_record
from sluicemq.contracts.link.application_shares import PrepareShare, SharePrepared, ShareRejection
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.link.publishing import GetPublishEnds, PublishEnds
from sluicemq.formats.message_topics import MAX_PUBLISH_RECORD_BYTES
from sluicemq.telemetry.counters import Counters
from tests.coordinator.retained.fakes import FakeCoordinator
from tests.edge.gateway.subscriptions.harness import Connections, FakeClient, edge_context
from tests.links import FakeLink

COUNT = 1_500
FILTERS = [f"f/{number}" for number in range(COUNT)]

every_kind = pytest.mark.parametrize("gateway", ["clean", "DEVICE", "APPLICATION"], indirect=True)


class CountingSubscriptions(LocalSubscriptions):
    changes = copied = 0

    def add(self, *arguments):
        self.changes += 1
        return super().add(*arguments)

    def remove(self, *arguments):
        self.changes += 1
        return super().remove(*arguments)

    def filters(self, subscriber):
        found = super().filters(subscriber)
        self.copied += len(found)
        return found


class FakeGateway:
    """Subscriptions and retained messages for one client, on a Kafka that answers once per round trip."""

    def __init__(self, kind):
        self.client = client = FakeClient(is_persistent=kind != "clean")
        client.permissions, client.is_persistent, client.handle.client_type = None, kind != "clean", kind
        client.feed, client.send_first = None, lambda _: None
        client.postpone_answer = lambda *_, **__: False
        self.acks, self.events, self.in_flight, self.lookups = [], [], [], []
        client.core.confirm_subscribe = client.core.confirm_unsubscribe = lambda *ack: self.acks.append(ack)
        self.stored, self.ended = set(), []
        self.most_changes = self.most_in_flight = self.round_trips = 0
        self.local, self.deduplication = CountingSubscriptions(), DeduplicationOffsets()
        self.coordinator, self.state = FakeCoordinator(), SubscriptionState(Counters())
        services = self.coordinator.services
        SubscriptionRequests(services, None, self.state, lambda callback: callback(), lambda: None)
        services.on_query(PrepareShare, self.prepare)
        services.on_query(GetPublishEnds, lambda _, __, answer: answer(PublishEnds((0,))))
        link = FakeLink(services)
        link.append = self.append
        retained = RetainedDelivery(link, self.local, Counters(), list, self.deduplication.published)
        parts = self.local, self.deduplication, Connections(), self, Mock(), retained
        self.subscribing = NodeSubscriptions(edge_context(link, exclusive=True), *parts, Mock())

    def prepare(self, _peer, query, answer):
        self.lookups.append(query.group)
        answer(SharePrepared(ShareRejection.NO_TOPIC))

    def append(self, _log, key, value, _headers, done, **_):
        def written(result):
            change = self.stored.discard if value is None else self.stored.add
            change(subscription_record.decode_key(key)[1])
            self.state.apply(0, 0, key, value)
            done(result)

        self.in_flight.append(written)

    def send(self, _client_id, event, durable):
        self.events.append(event)
        self.in_flight.append(durable)

    def subscribe(self, filters, packet_id=1):
        packet = Subscribe(packet_id, tuple(Subscription(filter, 1) for filter in filters))
        self.subscribing.subscribe(self.client, SubscribeReceived(packet))

    def unsubscribe(self, filters):
        self.subscribing.unsubscribe(self.client, UnsubscribeReceived(Unsubscribe(2, tuple(filters))))

    def close(self):
        self.client.core.state = State.CLOSED
        self.subscribing.leave(
            self.client, self.client.is_persistent, lambda: self.ended.append(len(self.stored))
        )

    async def settle(self, *, has_retained_loaded=True):
        while True:
            for _ in range(50):  # Kafka is much slower than the loop
                self.most_changes, self.local.changes = max(self.most_changes, self.local.changes), 0
                await asyncio.sleep(0)
            if not self.in_flight and not self.coordinator.appender.durable:
                return
            self.round_trips += 1
            self.most_in_flight = max(self.most_in_flight, len(self.in_flight))
            self.coordinator.appender.acknowledge()
            written, self.in_flight = self.in_flight, []
            for durable in written:
                durable(Result(None, 0, 0))
            if has_retained_loaded:
                self.coordinator.barrier.open()

    def assert_paced(self):
        assert self.most_changes <= 2 * BATCH
        assert self.most_in_flight <= WINDOW + BATCH
        assert self.local.copied <= 2 * COUNT
        assert not self.subscribing._queues._queues


@pytest.fixture
async def gateway(request):
    return FakeGateway(getattr(request, "param", "DEVICE"))


@pytest.mark.integration
@every_kind
async def test_large_packets_get_one_acknowledgement_each(gateway):
    gateway.subscribe(FILTERS)
    gateway.unsubscribe([*FILTERS[1:], "unknown"])
    await gateway.settle()
    gateway.assert_paced()
    assert gateway.acks == [(1, [1] * COUNT), (2, [0] * (COUNT - 1) + [0x11])]
    assert gateway.stored == {FILTERS[0]}


@pytest.mark.integration
@pytest.mark.parametrize("gateway", ["DEVICE", "APPLICATION"], indirect=True)
@pytest.mark.parametrize("retained", [[], FILTERS], ids=["nothing retained", "all retained"])
async def test_pipelined_subscribes_share_round_trips(gateway, retained):
    for offset, topic in enumerate(retained):
        gateway.coordinator.retain(topic, offset, topic.encode())
    for packet_id, filter in enumerate(FILTERS, 1):
        gateway.subscribe([filter], packet_id)
    await gateway.settle()
    assert gateway.acks == [(packet_id, [1]) for packet_id in range(1, COUNT + 1)]
    assert [value.decode() for value in gateway.coordinator.appender.values] == retained
    assert gateway.round_trips <= 6
    assert len(gateway.events) <= 20


async def test_pipelined_exclusive_subscribes_share_round_trips(gateway):
    for filter in FILTERS[:100]:
        gateway.subscribe([f"$exclusive/{filter}"])
    await gateway.settle()
    assert gateway.acks == [(1, [1])] * 100
    assert gateway.round_trips <= 6


@pytest.mark.parametrize("gateway", ["APPLICATION"], indirect=True)
async def test_later_packets_wait_for_a_share_lookup(gateway):
    gateway.subscribe(["$share/g/missing", "a"])
    gateway.unsubscribe(["a"])
    await gateway.settle()
    assert gateway.lookups == ["$share/g/missing"]
    assert gateway.acks == [(1, [0x83, 1]), (2, [0])]


@pytest.mark.integration
@every_kind
async def test_a_close_follows_queued_changes_without_waiting_for_retained_messages(gateway):
    gateway.subscribe(FILTERS)
    await gateway.settle(has_retained_loaded=False)
    gateway.close()
    await gateway.settle(has_retained_loaded=False)
    gateway.assert_paced()
    assert gateway.ended == [COUNT if gateway.client.is_persistent else 0]
    assert len(gateway.local) == len(gateway.deduplication._starts) == 0


@pytest.mark.parametrize("gateway", ["APPLICATION"], indirect=True)
async def test_a_close_skips_queued_lookups(gateway):
    gateway.subscribe([f"$share/g/{filter}" for filter in FILTERS])
    gateway.close()
    await gateway.settle()
    assert (len(gateway.lookups), gateway.ended) == (BATCH, [0])


async def test_a_session_that_may_have_moved_gets_no_queued_subscriptions(gateway):
    gateway.subscribe(FILTERS)
    gateway.client.is_fenced = True
    gateway.close()
    await gateway.settle()
    assert gateway.ended == [BATCH]


@pytest.mark.integration
@every_kind
async def test_a_resume_finishes_when_all_is_rerouted_or_revoked(gateway):
    gateway.client.allow("f/.")
    stored = tuple(map(session_event.Subscription, FILTERS))
    granted = session_event.Granted("c", "handle", True, 60, stored, moved=True)
    gateway.subscribing.resume(gateway.client, granted, lambda: gateway.acks.append(sorted(gateway.stored)))
    await gateway.settle()
    gateway.assert_paced()
    assert gateway.acks == [FILTERS[:10]]


@pytest.mark.integration
@pytest.mark.parametrize(
    ("filters", "partitions"),
    [([filter + "\x01" * 60_000 for filter in FILTERS[:17]], 1), (FILTERS, 128)],
    ids=["escaped filters", "many partitions"],
)
async def test_session_events_fit_into_kafka_records(gateway, filters, partitions):
    for partition in range(partitions):
        gateway.deduplication.see(partition, 10**12)
    gateway.subscribe(filters)
    gateway.unsubscribe(filters)
    await gateway.settle()
    assert max(len(session_event.encode(event)) for event in gateway.events) < MAX_PUBLISH_RECORD_BYTES
    assert [filter for event in gateway.events for filter in getattr(event, "filters", ())] == filters


async def test_a_failed_lookup_disconnects_the_client_and_releases_its_session(gateway, monkeypatch):
    async def fail(*_):
        raise RuntimeError

    monkeypatch.setattr(ShareMembers, "prepare", fail)
    gateway.client.disconnect_soon = lambda _: gateway.close()
    gateway.subscribe(["$exclusive/a"])
    await gateway.settle()
    assert gateway.ended == [0]
