"""Retained copies and live messages of one topic in a session's log: stale ones are not sent."""

from msgspec.structs import replace

from edge.gateway.matching import last_sent
from edge.gateway.matching.last_sent import LastSent
from edge.gateway.matching.local import Subscription
from sluicemq.contracts.persisted_record import Message
from sluicemq.contracts.retained_record import COPIES, SUBSCRIBED
from sluicemq.contracts.session_event import ConnectionEnded, StoredHistory, decode_event, encode
from sluicemq.contracts.wall_clock import epoch_ms


def live(offset: int, topic: str = "t", filter: str = "#") -> Message:
    return Message(1_000 + offset, "c", 0, offset, topic, filter, b"", [])


def copy(offset: int, kind: bytes = b"new", topic: str = "t") -> Message:
    last: list[tuple[str, bytes | None]] = [("topic", b""), ("id", b""), ("filter", b"")]
    headers = [("qos", b"1"), (SUBSCRIBED, kind), *last]
    return replace(live(offset, topic), source_partition=COPIES, headers=headers)


def held(*filters):
    return dict.fromkeys(filters, Subscription(1))


def sent(*messages: Message) -> list[int]:
    newest = LastSent()
    return [
        message.source_offset
        for message in messages
        if newest.record_if_current(message, held("#"), retain=True)
    ]


def test_only_newer_messages_follow_a_new_subscriptions_copy() -> None:
    assert sent(copy(5), live(4), live(5), live(6)) == [5, 6]
    assert sent(copy(5), live(4, "u")) == [5, 4]


def test_a_late_copy_hides_no_message_of_another_publisher_that_it_does_not_replace() -> None:
    first = LastSent()
    assert first.record_if_current(copy(5), held("#"), publisher="slow")
    for newest in (first, LastSent(first.stored())):
        assert not newest.record_if_current(live(2), held("#"), publisher="slow")
        assert newest.record_if_current(live(3), held("#"), publisher="other")
        assert not newest.record_if_current(live(4), held("#"), publisher="other", retain=True)


def test_an_existing_subscription_loses_no_live_message() -> None:
    assert sent(copy(5, b"again"), live(4), live(5), live(6)) == [5, 4, 5, 6]
    assert sent(live(5), copy(5, b"again")) == [5, 5]


def test_a_copy_behind_a_live_message_is_not_sent() -> None:
    assert sent(live(6), copy(5)) == [6]
    assert sent(live(5), copy(5)) == [5]
    assert sent(live(6), copy(5, b"again")) == [6]


def test_an_older_copy_never_follows_a_newer_one() -> None:
    assert sent(copy(6), copy(5)) == [6]
    assert sent(copy(5), copy(5), copy(6)) == [5, 5, 6]  # subscribed twice, sent twice


def test_an_existing_filter_keeps_its_messages_beside_a_new_one() -> None:
    newest = LastSent()
    assert newest.record_if_current(copy(5), held("#"))
    assert newest.record_if_current(
        live(4), held("#", "+")
    )  # [MQTT-3.8.4-3] for the one, whatever the other's copy was
    assert not newest.record_if_current(live(5), held("#"))
    assert newest.record_if_current(live(6, filter="+"), held("+", "#"), retain=True)
    assert not newest.record_if_current(copy(5, b"again"), held("#"))  # it came by the other filter


def test_remembered_offsets_are_bounded() -> None:
    newest = LastSent()
    for number in range(2 * last_sent._REMEMBERED):
        newest.record_if_current(live(number, f"t/{number}"), held("#"), retain=True)
    assert len(newest._sent) == last_sent._REMEMBERED


def test_the_next_connection_gets_the_latest_values_that_fit() -> None:
    first = LastSent()
    for number in range(1_000):
        first.record_if_current(live(6, f"t/{number}"), held("#"), retain=True)
    first.record_if_current(copy(5), held("#"))
    ended = encode(ConnectionEnded("gw1", "boot", "c", 60, 0, history=StoredHistory(values=first.stored())))
    assert len(ended) < last_sent._STORED_BYTES
    second = LastSent(decode_event(ended).history.values)
    assert not second.record_if_current(copy(5, topic="t/700"), held("#"))
    assert not second.record_if_current(live(4), held("#"))
    assert second.record_if_current(live(6), held("#"))


def test_only_old_values_are_forgotten(monkeypatch) -> None:
    newest = LastSent()
    newest.record_if_current(live(1, "old"), held("#"), retain=True)
    monkeypatch.setattr(last_sent, "epoch_ms", lambda: epoch_ms() + last_sent.IN_TRANSIT_MS)
    newest.record_if_current(live(2, "new"), held("#"), retain=True)
    newest.forget_old()
    assert [value.topic for value in newest.stored()] == ["new"]
