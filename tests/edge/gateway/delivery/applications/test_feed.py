"""Application feeds: deliveries, progress reports and back-pressure."""

import asyncio
import random
from collections.abc import Callable, Collection
from types import SimpleNamespace
from typing import Any, cast

import pytest
from confluent_kafka import Message as KafkaMessage

from edge.gateway.connections.connection import Connection
from edge.gateway.delivery.announcements import Announcements
from edge.gateway.delivery.applications import feed as feeds
from edge.gateway.delivery.applications import progress_reporter
from edge.gateway.delivery.applications.feed import ApplicationFeed, Bounds, Start
from edge.gateway.delivery.applications.progress_reporter import ProgressReporter
from edge.gateway.delivery.copy_checks import CopyChecks
from edge.gateway.delivery.read_ahead import DeliveryMemory
from edge.gateway.delivery.sender import Sender
from edge.gateway.matching.local import Subscription
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.mqtt.events import DeliveryCompleted
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel
from sluicemq.contracts import probe_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.link.port import FENCED, Done, Result
from sluicemq.contracts.persisted_record import packet_id
from sluicemq.contracts.publish_record import MessageProperties
from sluicemq.contracts.read_ahead import RESERVED_BYTES
from sluicemq.contracts.session_event import ApplicationProgress, SessionEvent
from sluicemq.contracts.shared_record import SOURCES
from sluicemq.formats.headers import FILTER, ID, Headers
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.delivery.devices.client import FakeConnection, message_headers


def record_at(offset: int, headers: Headers) -> KafkaMessage:
    """A record of the application's topic, as a consumer gives it."""
    return KafkaMessage(partition=0, offset=offset, value=b"%d" % offset, headers=headers)


class Setting:
    """A feed, its client, and its owner."""

    def __init__(
        self, progress: Progress | None = None, sent: Collection[int] | None = (), replay_end: int = 0,
        receive_maximum: int = 10, bounds: Bounds | None = None, memory=None,
    ) -> None:  # fmt: skip
        self.client = FakeConnection(receive_maximum=receive_maximum)
        self.counters = Counters()
        self.deduplication = DeduplicationOffsets()
        self.told: list[tuple[Progress, Done | None]] = []
        self.has_told = asyncio.Event()
        self.held: list[bool] = []
        self.rewound, self.jumps = [], []
        self.checks = []
        copies = CopyChecks(SimpleNamespace(ask=lambda *asked: self.checks.append(asked)), self.client.id)
        memory = memory or DeliveryMemory(1 << 30, self.counters)
        connection = cast(Connection, self.client)
        self.progress_reporter = ProgressReporter(self._notify)
        announcements = Announcements(connection, self.client, self.client.find)
        sender = Sender(
            connection,
            "app",
            self.counters,
            self.client.find,
            memory.writes,
            memory.decoder,
            copies,
            announcements,
        )
        self.feed = ApplicationFeed(
            sender,
            "connection",
            Start(progress or Progress(0), replay_end, sent), bounds or Bounds(100, 1 << 20), self.counters,
            self.deduplication.see, self.progress_reporter, self.held.append, self.rewound.append, memory.read_ahead,
            self.client.requeuing, self.jumps.append,
        )  # fmt: skip

    def _notify(self, client_id: str, event: SessionEvent, durable: Done | None) -> None:
        assert client_id == "c"
        assert isinstance(event, ApplicationProgress)
        assert event.connection == "connection"
        self.told.append((event.progress, durable))
        self.has_told.set()

    def take(
        self,
        *offsets: int,
        source: Callable[[int], int] = lambda offset: offset,
        partition: int = 0,
        **more: Any,
    ) -> None:
        for offset in offsets:
            self.feed.take(record_at(offset, message_headers((partition, source(offset)), **more)))
        self.feed.pump()

    def sent(self) -> list[tuple[int, bool]]:
        """(offset, DUP) of the publishes that the client gets."""
        packets = self.client.packets()
        assert all(isinstance(packet, Publish) for packet in packets)
        for packet in packets:
            assert isinstance(packet, Publish)
            assert packet.packet_id == packet_id(int(packet.payload))
        return [(int(packet.payload), packet.dup) for packet in packets if isinstance(packet, Publish)]

    def answer(self, *packets: PubAck) -> None:
        for event in self.client.answer(*packets):
            if isinstance(event, DeliveryCompleted):
                self.feed.completed(event)
            else:
                self.feed.received(event)
        self.feed.pump()


async def test_messages_are_sent_in_order_within_the_window() -> None:
    here = Setting(receive_maximum=2)
    here.take(0, 1, 2, 3)
    assert here.sent() == [(0, False), (1, False)]
    here.answer(PubAck(packet_id(1)))
    assert here.sent() == [(2, False)]
    assert here.feed.end() == [0, 2]
    here.progress_reporter.settle(here.feed)
    assert here.told == [(Progress(0, acked=(1, 2)), None)]


async def test_a_jump_past_more_than_markers_is_reported_unless_the_connect_has_counted_it():
    here = Setting()
    here.take(100, 102, 500, 501)
    assert here.jumps == [103]


async def test_the_window_also_limits_bytes(monkeypatch: Any) -> None:
    monkeypatch.setattr(feeds, "IN_FLIGHT_BYTES", 50_000)
    here = Setting(bounds=Bounds(100, 50_000))
    here.take(*range(5), properties=MessageProperties(user_properties=[("large", "x" * 30_000)]))
    assert (here.sent(), here.held) == ([(0, False), (1, False)], [True])
    here.answer(PubAck(packet_id(0)))
    assert here.sent() == [(2, False)]


async def test_acknowledgements_are_batched(monkeypatch: Any) -> None:
    monkeypatch.setattr(progress_reporter, "AT_MOST", 3)
    here = Setting()
    here.take(*range(6))
    here.answer(*(PubAck(packet_id(offset)) for offset in range(4)))
    assert [progress.floor for progress, _ in here.told] == [3]
    here.progress_reporter.settle(here.feed)
    assert [progress.floor for progress, _ in here.told] == [3, 4]
    here.progress_reporter.settle(here.feed)
    assert len(here.told) == 2


async def test_batched_acknowledgements_are_flushed_automatically(monkeypatch: Any) -> None:
    monkeypatch.setattr(progress_reporter, "INTERVAL", 0.001)
    here = Setting()
    here.take(0)
    here.answer(PubAck(packet_id(0)))
    async with asyncio.timeout(120):
        await here.has_told.wait()
    assert here.told[0][0].floor == 1


async def test_qos_2_is_recorded_before_pubrel() -> None:  # I5
    here = Setting()
    here.take(0, 1, qos=2)
    here.sent()
    here.answer(PubRec(packet_id(0)), PubRec(packet_id(1)))
    await asyncio.sleep(0)
    assert here.client.packets() == []
    [(progress, durable)] = here.told
    assert progress == Progress(0, received=(0, 1))
    assert durable is not None
    durable(FENCED)
    assert here.client.packets() == []
    durable(Result())
    assert here.client.packets() == [PubRel(packet_id(0)), PubRel(packet_id(1))]
    assert here.feed.end() == []
    here.answer(PubComp(packet_id(0)))
    here.progress_reporter.settle(here.feed)
    assert (here.told[-1][0].floor, here.told[-1][0].received) == (1, (1,))


async def test_releases_come_first_and_are_not_sent_again() -> None:
    here = Setting(Progress(3, acked=(4, 5), received=(3,)), receive_maximum=1)
    here.take(3, 4, 5, qos=2)
    assert here.client.packets() == [PubRel(packet_id(3))]
    here.answer(PubComp(packet_id(3)))
    assert here.sent() == [(5, False)]
    assert here.feed.reading.floor == 5


async def test_resent_messages_have_dup_set() -> None:
    here = Setting(sent=(1, 7))
    here.take(0, 1, 2)
    assert here.sent() == [(0, False), (1, True), (2, False)]
    here.answer(PubAck(packet_id(1)))
    assert here.feed.end() == [0, 2, 7]


async def test_a_sent_message_is_completed_after_unsubscribing() -> None:
    """A delivery that has started is completed [MQTT-3.10.4-3]."""
    here = Setting(sent=(1,))
    here.client.subscriptions = {}
    here.take(0, 1, 2)
    assert here.sent() == [(1, True)]


async def test_the_first_window_has_dup_set_if_sent_offsets_are_unknown() -> None:
    here = Setting(sent=None, replay_end=12)
    here.take(*range(12))
    assert here.sent() == [(offset, True) for offset in range(10)]
    here.answer(PubAck(packet_id(0)), PubAck(packet_id(1)))
    assert here.sent() == [(10, False), (11, False)]
    early = Setting(sent=None, replay_end=12)
    early.take(0)
    assert early.feed.end() == list(range(10))
    assert early.feed.is_sent_partial


async def test_a_lost_node_has_sent_nothing_that_was_queued_after_the_reconnect() -> None:
    here = Setting(sent=None, replay_end=2)
    here.take(0, 1, 2)
    assert here.sent() == [(0, True), (1, True), (2, False)]
    assert here.feed.end() == [0, 1, 2]
    assert not here.feed.is_sent_partial


async def test_duplicates_markers_and_poison_records_are_skipped() -> None:
    here = Setting()
    here.take(0, 1, source=lambda _: 5)
    here.take(2, qos=1, topic=probe_record.PROBE_KEY, filter=probe_record.PROBE_KEY)
    here.feed.take(record_at(3, [(ID, b"x"), (FILTER, b"a")]))
    here.take(4)
    assert here.sent() == [(0, False)]  # 4 is below 5 at the source
    here.take(6)
    assert here.sent() == [(6, False)]
    assert (here.counters.repeated_records, here.counters.poison_records) == (2, 1)


async def test_overlapping_filters_give_one_copy_and_a_share_group_another() -> None:
    here = Setting()
    here.client.subscriptions = {
        "a": Subscription(1, subscription_id=1),
        "+": Subscription(2, subscription_id=2),
        "$share/g/a": Subscription(1, subscription_id=3),
    }
    for offset, filter in enumerate(("+", "a", "$share/g/a")):
        here.take(offset, source=lambda _: 7, qos=2, filter=filter)
    came = [packet for packet in here.client.packets() if isinstance(packet, Publish)]
    assert [
        (packet.payload, packet.qos, sorted(packet.properties.subscription_identifiers)) for packet in came
    ] == [
        (b"0", 2, [1, 2]),
        (b"2", 1, [3]),
    ]
    assert here.counters.repeated_records == 1


async def test_a_later_subscription_changes_nothing_about_what_was_sent() -> None:
    """Otherwise a resend on the next connection could have the same packet id but another QoS."""
    here = Setting()
    here.client.subscriptions = {"a": Subscription(1)}
    here.take(0, qos=2, filter="$share/g/a", partition=SOURCES)
    here.take(1, qos=2)
    assert here.deduplication.floors() == (1,)
    here.client.subscriptions["+"] = Subscription(2, floors=here.deduplication.floors())
    here.take(2, qos=2)
    assert [packet.qos for packet in here.client.packets() if isinstance(packet, Publish)] == [1, 1, 2]
    again = Setting(sent=(1,))
    again.client.subscriptions = here.client.subscriptions
    again.take(1, 2, qos=2)
    assert [packet.qos for packet in again.client.packets() if isinstance(packet, Publish)] == [1, 2]


async def test_a_slow_client_pauses_reading() -> None:  # I10
    here = Setting(receive_maximum=1, bounds=Bounds(4, 10_000))
    here.take(*range(5))
    assert here.held == [True]
    for offset in range(2):
        assert here.sent() == [(offset, False)]
        here.answer(PubAck(packet_id(offset)))
        assert here.held == [True]
    here.answer(PubAck(packet_id(2)))
    assert here.held == [True, False]


async def test_large_messages_pause_reading() -> None:
    here = Setting(receive_maximum=1, bounds=Bounds(1_000, 9_000))
    here.take(*range(100, 104), publisher="p" * 1_800)
    assert here.held == []
    here.take(104)
    assert here.held == [True]


async def test_a_forgotten_puback_holds_up_no_later_message() -> None:
    here = Setting(Progress(3))
    here.take(3, 4, 65_538, 65_540)
    assert here.sent() == [(3, False), (4, False)]
    here.answer(PubAck(packet_id(4)))
    assert [packet.payload for packet in here.client.packets()] == [b"65538", b"65540"]


async def test_expired_messages_do_not_use_up_the_rate_of_the_backlog():
    here = Setting(replay_end=50, bounds=Bounds(100, 10_000, 0.001))
    here.take(*range(49), properties=MessageProperties(message_expiry=1, published_at_ms=1))
    here.take(49)
    assert here.sent() == [(49, False)]
    here.feed.end()


class FakePace:
    """A pace whose tokens the test supplies."""

    def __init__(self, rate: float, _now: float) -> None:
        assert rate == 7
        self.tokens = 0

    def wait(self, _now: float) -> float:
        self.tokens -= 1
        return 0.0 if self.tokens >= 0 else 1_000.0


async def test_the_backlog_is_paced_and_live_messages_follow_it(monkeypatch: Any) -> None:
    paces: list[FakePace] = []

    def make(rate: float, now: float) -> FakePace:
        paces.append(FakePace(rate, now))
        return paces[-1]

    monkeypatch.setattr(feeds, "Pace", make)
    here = Setting(replay_end=3, bounds=Bounds(100, 10_000, 7))
    here.take(*range(6))
    assert here.sent() == []
    for offset in range(2):
        paces[0].tokens = 1
        here.feed.pump()
        assert here.sent() == [(offset, False)]
    paces[0].tokens = 1
    here.feed.pump()
    assert here.sent() == [(offset, False) for offset in (2, 3, 4, 5)]
    here.feed.end()


async def test_the_backlog_counts_as_sent_once_the_markers_at_its_end_are_read():
    here = Setting(replay_end=4, receive_maximum=2)
    here.take(0, 1, 2)
    assert here.feed.progress() == 2
    here.answer(PubAck(packet_id(0)))
    assert here.feed.progress() == 3
    here.feed.reached(4)
    assert (here.feed.progress(), here.feed.progress(5)) == (None, 4)


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(4))
async def test_slow_applications_share_a_budget_and_get_everything_once_in_order(seed):
    chance, memory = random.Random(seed), DeliveryMemory(400_000, Counters())
    sources = [at - 3 * (at % 5 == 4) for at in range(120)]  # every fifth is the router's repeat
    positions = {Setting(receive_maximum=window, memory=memory): 0 for window in [1, 10] * 4}
    received, rewinds = {position: [] for position in positions}, 0
    for _ in range(1_500):
        here = chance.choice(list(positions))
        if here.rewound:
            positions[here], rewinds = here.rewound[-1], rewinds + 1
            here.rewound.clear()
        fetched = range(positions[here], min(positions[here] + chance.randrange(12), len(sources)))
        positions[here] = fetched.stop
        here.take(*fetched, source=sources.__getitem__, publisher="p" * 2_000)
        sizes = sorted(sum(message.memory_bytes for message in each.feed._unsent) for each in positions)
        assert sum(sizes[:-1]) < 100_000 + 8 * RESERVED_BYTES
        sent = here.sent()
        received[here] += sent
        here.answer(*(PubAck(packet_id(offset)) for offset, _ in sent))
    assert rewinds
    for here in positions:
        assert received[here] == [(at, False) for at in range(120) if at % 5 != 4]
        assert here.feed.end() == []
    assert memory.read_ahead.total == 0
