"""Feeds: what a client is sent, in what order and under which packet ids, whatever it answers."""

import asyncio
import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from edge.gateway.delivery.announcements import Announcements
from edge.gateway.delivery.copy_checks import CopyChecks
from edge.gateway.delivery.devices.buffer import Buffer
from edge.gateway.delivery.devices.feed import Feed
from edge.gateway.delivery.read_ahead import DeliveryMemory
from edge.gateway.delivery.sender import Sender
from edge.gateway.matching.local import Subscription
from edge.mqtt.events import DeliveryCompleted
from edge.mqtt.packets import PubAck, PubComp, Publish, PubRec, PubRel
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.forwarding import BacklogSummary, Delivery
from sluicemq.contracts.persisted_record import Message, packet_id
from sluicemq.contracts.publish_record import MessageProperties
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.delivery.devices.client import FakeConnection, message


class FakeAcknowledgements:
    """Records acknowledgements; the test decides when a PUBREC is durable."""

    def __init__(self) -> None:
        self.done: list[int] = []
        self.noted: list[tuple[int, Callable[[], None]]] = []
        self.completions = []

    def acked(self, connection, offset, durable=None):
        self.discarded(connection, offset)
        self.completions.append(durable)

    def discarded(self, connection, offset):
        assert connection.client_id == "c"
        self.done.append(offset)

    def received(self, connection, offset: int, durable: Callable[[], None]) -> None:
        assert connection.client_id == "c"
        self.noted.append((offset, durable))

    abandoned = received
    is_hurried = False

    def hurry(self):
        self.is_hurried = True


class Setting:
    """A feed and its client."""

    def __init__(self, receive_maximum=10, client=None):
        self.client = client or FakeConnection(receive_maximum=receive_maximum)
        self.log = FakeAcknowledgements()
        self.counters, self.checks = Counters(), []
        memory = DeliveryMemory(1 << 30, self.counters)
        self.buffer = Buffer("c", 0, 100, 10_000, 10, memory.read_ahead, list)
        announcements = Announcements(self.client, self.client, self.client.find)
        self.sender = Sender(
            self.client,
            "log",
            self.counters,
            self.client.find,
            memory.writes,
            memory.decoder,
            CopyChecks(SimpleNamespace(ask=lambda *asked: self.checks.append(asked)), self.client.id),
            announcements,
        )
        self.feed = Feed(self.sender, self.buffer, self.log, Buffer.credit, (), self.client.requeuing)

    def load(self, messages, received=(), sent=(), last_offset=None):
        self.feed = Feed(self.sender, self.buffer, self.log, Buffer.credit, sent, self.client.requeuing)
        last_offset = last_offset or max((message.offset for message in messages), default=-1)
        self.take(*messages, backlog=BacklogSummary(last_offset, sorted(received), last_offset + 1, {}))

    def take(self, *messages, backlog=None):
        self.buffer.take(Delivery(0, [(message, None) for message in messages], backlog), 0)
        self.feed.pump()

    def publishes(self) -> list[tuple[int, bytes, bool]]:
        """(packet id, payload, DUP) of what the client gets."""
        packets = self.client.packets()
        assert all(isinstance(packet, Publish) for packet in packets)
        return [(p.packet_id, p.payload, p.dup) for p in packets if isinstance(p, Publish)]

    def answer(self, *packets: PubAck) -> None:
        for event in self.client.answer(*packets):
            if isinstance(event, DeliveryCompleted):
                self.feed.completed(event)
            else:
                self.feed.received(event)
        self.feed.pump()


def ids(*offsets: int) -> list[int]:
    return [packet_id(offset) for offset in offsets]


async def test_loaded_then_live_in_the_order_of_the_log() -> None:
    here = Setting()
    here.load([message(3), message(7)])
    here.take(message(9))
    here.take(message(11))
    assert here.publishes() == [(packet_id(o), b"%d" % o, False) for o in (3, 7, 9, 11)]
    here.answer(*map(PubAck, ids(9, 3)))
    assert here.log.done == [9, 3]


async def test_a_message_waits_for_its_packet_id_while_that_is_about_to_be_acknowledged() -> None:
    here = Setting()
    here.load([message(3), message(4), message(65_538), message(65_540)])
    assert [payload for _, payload, _ in here.publishes()] == [b"3", b"4"]
    here.answer(PubAck(packet_id(3)))
    assert here.publishes() == [(packet_id(offset), b"%d" % offset, False) for offset in (65_538, 65_540)]


async def test_a_forgotten_puback_holds_up_no_later_message() -> None:
    here = Setting()
    here.load([message(3), message(4), message(65_538), message(65_540)])
    here.publishes()
    here.answer(PubAck(packet_id(4)))
    (other_id, first, _), (own_id, second, _) = here.publishes()
    assert (first, second, own_id) == (b"65538", b"65540", packet_id(65_540))
    here.answer(PubAck(other_id), PubAck(own_id))
    assert here.log.done == [4, 65_538, 65_540]


async def test_a_forgotten_puback_is_passed_although_the_latest_is_forgotten_too() -> None:
    here = Setting()
    here.load([message(3), message(4), message(5), message(65_538)])
    here.publishes()
    here.answer(PubAck(packet_id(4)))
    assert [payload for _, payload, _ in here.publishes()] == [b"65538"]


@pytest.mark.parametrize(("forgotten_qos", "next_qos"), [(1, 2), (2, 1), (2, 2)])
async def test_a_forgotten_acknowledgement_that_holds_up_qos_2_ends_the_connection(
    forgotten_qos, next_qos, monkeypatch, caplog
):
    monkeypatch.setattr("edge.gateway.delivery.taken_ids._OVERTAKEN_PATIENCE", 0)
    here, ended = Setting(), asyncio.get_running_loop().create_future()
    here.load([message(3, qos=forgotten_qos), message(4), message(65_538, qos=next_qos)])
    here.client.feed, here.client.disconnect_soon = here.feed, ended.set_result
    here.publishes()
    here.answer(PubAck(packet_id(4)))
    assert await ended == ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR
    assert (here.publishes(), here.counters.deliveries_stalled) == ([], 1)
    assert "has not acknowledged packet id 4" in caplog.text


async def test_a_long_log_keeps_its_order_when_packet_ids_wrap() -> None:
    here = Setting()
    here.load([message(n) for n in range(65_530, 65_545)])
    seen = []
    while got := here.publishes():
        seen += [payload for _, payload, _ in got]
        here.answer(*(PubAck(identifier) for identifier, _, _ in got))
    assert seen == [b"%d" % n for n in range(65_530, 65_545)]


async def test_qos_2_is_recorded_before_pubrel_and_completed_at_pubcomp() -> None:
    here = Setting()
    here.load([message(3, qos=2)])
    here.publishes()
    here.answer(PubRec(packet_id(3)))
    assert here.client.packets() == []
    [(offset, durable)] = here.log.noted
    assert offset == 3
    durable()
    assert here.client.packets() == [PubRel(packet_id(3))]
    here.answer(PubComp(packet_id(3)))
    assert here.log.done == [3]


async def test_received_messages_resume_with_pubrel_first() -> None:
    here = Setting(receive_maximum=1)
    here.load([message(5)], {3})
    assert here.client.packets() == [PubRel(packet_id(3))]
    here.answer(PubComp(packet_id(3)))
    assert here.log.done == [3]
    assert [payload for _, payload, _ in here.publishes()] == [b"5"]


async def test_resent_messages_have_dup_set_and_do_not_expire() -> None:
    expired = MessageProperties(message_expiry=1, published_at_ms=int(time.time() * 1000) - 5_000)
    here = Setting()
    stored = [message(1, properties=expired), message(2), message(3, properties=expired)]
    here.load(stored, sent={1, 2})
    assert here.publishes() == [(packet_id(1), b"1", True), (packet_id(2), b"2", True)]
    assert here.log.done == [3]
    assert here.counters.dropped_expired == 1


async def test_an_expired_message_is_not_resent_on_a_guess() -> None:
    """The lost node may have dropped it, and sent newer ones since."""
    here = Setting()
    here.load(
        [message(1, properties=MessageProperties(message_expiry=1, published_at_ms=1)), message(2)], sent=None
    )
    assert here.publishes() == [(packet_id(2), b"2", True)]
    assert (here.log.done, here.counters.dropped_expired) == ([1], 1)


async def test_the_first_window_has_dup_set_if_sent_offsets_are_unknown() -> None:
    here = Setting()
    here.load([message(n) for n in range(12)], sent=None)
    assert [dup for _, _, dup in here.publishes()] == [True] * 10
    here.answer(PubAck(packet_id(0)), PubAck(packet_id(1)))
    assert [dup for _, _, dup in here.publishes()] == [False] * 2


@pytest.mark.parametrize(
    ("subscription", "publisher"),
    [
        (None, "p"),
        (Subscription(0), "p"),
        (Subscription(2, no_local=True), "c"),
        (Subscription(2, floors=(7,)), "p"),
    ],
)
async def test_a_sent_message_is_completed_after_unsubscribing(
    subscription: Subscription | None, publisher: str
) -> None:
    """A started delivery is completed [MQTT-3.10.4-3]; a possibly sent one does not count as started."""
    stored = [message(1, qos=2, publisher=publisher), message(2, publisher=publisher)]
    here = Setting()
    here.client.subscriptions = {"a": subscription} if subscription else {}
    here.load(stored, sent={1})
    assert here.client.packets() == [Publish("a", b"1", 2, dup=True, packet_id=packet_id(1))]
    assert here.log.done == [2]
    guessing = Setting()
    guessing.client.subscriptions = here.client.subscriptions
    guessing.load(stored, sent=None)
    assert guessing.publishes() == []


async def test_a_record_of_an_ended_filter_serves_the_remaining_filters() -> None:
    """This record stands for the other filters, so a reader never sees theirs."""
    here = Setting()
    here.client.subscriptions = {"+": Subscription(1)}
    here.load([message(1, qos=2)])
    assert here.publishes() == [(packet_id(1), b"1", False)]


async def test_poison_is_counted_and_stops_nothing() -> None:  # I10
    here = Setting()
    poison = Message(1, "c", 0, 1, "a", "a", b"", [("qos", b"x")])
    here.load([poison, message(2)])
    assert [payload for _, payload, _ in here.publishes()] == [b"2"]
    assert (here.counters.poison_records, here.log.done) == (1, [1])


@pytest.mark.mqtt(v5="4.4.0-2 4.8.2-6")
async def test_a_message_that_the_client_rejects_is_completed() -> None:
    """It is logged as acknowledged, so it is neither resent nor given to another member."""
    here = Setting()
    here.load([message(1), message(2, qos=2)])
    assert len(here.publishes()) == 2
    here.answer(
        PubAck(packet_id(1), ReasonCode.NOT_AUTHORIZED), PubRec(packet_id(2), ReasonCode.QUOTA_EXCEEDED)
    )
    assert here.log.done == [1, 2]
    assert here.client.packets() == []


async def test_ending_reports_the_sent_offsets() -> None:
    here = Setting(receive_maximum=2)
    here.load([message(1), message(2), message(3)])
    here.answer(PubAck(packet_id(1)))
    assert here.feed.unacknowledged() == [2, 3]
    assert here.log.done == [1]


async def test_ending_an_unstarted_feed_reports_nothing() -> None:
    """The earlier sent offsets remain valid."""
    here = Setting()
    here.take()
    assert here.feed.unacknowledged() is None


@pytest.mark.parametrize(
    ("sent", "last_offset", "expected"),
    [({0, 2, 7, 12}, 9, [1, 2, 7]), (None, 9, None), (None, 3, [1, 2, 3])],
)
async def test_the_end_keeps_what_earlier_connections_sent(sent, last_offset, expected):
    here = Setting(receive_maximum=1)
    here.load([message(1), message(2), message(3)], sent=sent, last_offset=last_offset)
    assert here.feed.unacknowledged() == expected


async def test_the_backlog_counts_as_sent_even_if_its_last_message_is_withdrawn():
    here = Setting()
    assert here.feed.progress() is not None
    here.buffer.take(Delivery(0, [(message(3), None)], BacklogSummary(7, [], 8, {}), behind=7), 8)
    here.feed.pump()
    assert here.feed.progress() == 7
    here.buffer.take(Delivery(0, []), 9)
    assert (here.feed.progress(), here.feed.progress(10)) == (None, 9)
