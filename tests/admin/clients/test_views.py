"""Views of compacted logs: the latest record wins, and tombstones delete."""

import random
from dataclasses import replace

import pytest

from admin.clients.names import SortedNames
from admin.clients.retained import RetainedMessages, RetainedQuery
from admin.clients.search import matcher
from admin.clients.sessions import ApplicationProgress, ClientQuery, SessionsView
from admin.clients.subscriptions import SubscriptionQuery, SubscriptionsView
from sluicemq.contracts import retained_record, session_record, subscription_record
from sluicemq.contracts.application_progress import Progress
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.session_record import CONNECTED, OFFLINE, SessionRecord, StoredWill
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.contracts.will_record import Will
from sluicemq.formats.errors import RecordError
from sluicemq.formats.topics import matches

SESSION = SessionRecord(CONNECTED, "gw1", "b", "c1", 60, 5, "DEVICE", 7, is_persistent=True)
AWAY = SessionRecord(OFFLINE, "gw1", "b", "c1", 60, 5, "DEVICE", 7, 9, True, sent=(1, 2, 3))


def test_names_stay_sorted_across_adds_and_removes() -> None:
    names, present = SortedNames(), set[str]()
    chance = random.Random(7)
    for step in range(3_000):
        name = str(chance.randrange(60))
        if name in present:
            present.remove(name)
            names.remove(name)
        else:
            present.add(name)
            names.add(name)
        if step % 7 == 0:
            assert names.ordered(present) == sorted(present)


@pytest.mark.parametrize(
    ("search", "name", "found"),
    [
        ("", "x", True),
        ("B", "abc", True),
        ("ß", "STRASSE", True),
        ("a*c", "ABC", True),
        ("a*c", "abcd", False),
        ("a?c", "abc", True),
        ("[a]*", "abc", False),
        ("[a]*", "[a]bc", True),
        ("*\\*", "a\\b", True),
        ("a*", "a\nb", True),
    ],
)
def test_search(search: str, name: str, found: bool) -> None:
    assert matcher(search)(name) is found


def test_patterns_do_not_backtrack_exponentially() -> None:
    """Exponential backtracking would exceed the test's timeout."""
    assert not matcher("*a" * 30 + "b")("a" * 65_000)


def test_the_last_record_of_a_session_wins() -> None:
    view = SessionsView()
    for record in (SESSION, AWAY, SESSION):
        view.take(session_record.session_key("id"), session_record.encode(record))
    assert (len(view), view.connected) == (1, 1)
    view.take(session_record.session_key("id"), session_record.encode(AWAY))
    assert view.connected == 0
    found = view.get("id")
    assert (found.state, found.ended_at_ms, found.sent) == (
        OFFLINE,
        9,
        (),
    )  # unused fields are dropped
    view.take(session_record.session_key("id"), None)
    view.take(session_record.session_key("id"), None)
    assert (len(view), view.connected) == (0, 0)
    assert view.find(ClientQuery(), 0, 10) == (0, [])


def test_user_name_search_follows_session_changes() -> None:
    view = SessionsView()

    def put(client_id: str, user: str | None) -> None:
        session = replace(SESSION, user_name=user)
        view.take(session_record.session_key(client_id), session_record.encode(session))

    def found(search: str) -> list[str]:
        _, page = view.find(ClientQuery(search), 0, 10)
        return [client_id for client_id, _ in page]

    for client_id, user in (("a", "Ann"), ("b", "Ann"), ("c", None), ("d", "Bob"), ("ann", "Bob")):
        put(client_id, user)
    assert found("ANN") == ["a", "ann", "b"]
    put("a", "Bob")
    view.take(session_record.session_key("b"), None)
    assert found("ann") == ["ann"]
    assert found("b?b") == ["a", "ann", "d"]


def test_will_and_progress_are_tracked_per_session() -> None:
    view = SessionsView()
    view.take(session_record.session_key("id"), session_record.encode(SESSION))
    kept = Subscription("a", 1)
    view.take(session_record.subscription_key("id", "a"), session_record.encode(kept))
    view.take(session_record.exchange_key("id", 3), session_record.encode(session_record.InboundExchange(3)))
    progress = Progress(7, acked=(9, 12, 20, 21))
    view.take(session_record.progress_key("id"), session_record.encode(progress))
    assert view.place("id") == ApplicationProgress(7, 4)
    for connection in ("c0", "c1"):
        will = StoredWill(connection, Will(connection, b"1234"))
        headers = session_record.headers_of(will)
        view.take(session_record.will_key("id", connection), session_record.encode(will), headers)
    found = view.will("id")
    assert (found.will.topic, found.will.payload) == ("c1", b"4")
    view.take(session_record.will_key("id", "c1"), None)
    view.take(session_record.progress_key("id"), None)
    assert (view.will("id"), view.place("id"), len(view)) == (None, None, 1)


def test_a_will_in_the_sessions_record_ends_with_the_next_record() -> None:
    view = SessionsView()
    session = SessionRecord("connected", "gw1", "boot", "c1", 60, 5, "DEVICE", 1, will=Will("gone", b"1234"))
    view.take(b"id", session_record.encode(session), session_record.headers_of(session))
    assert view.will("id") == StoredWill("c1", Will("gone", b"4"))
    view.take(b"id", session_record.encode(session))
    assert view.will("id") is None


def test_a_clients_subscriptions() -> None:
    view = SubscriptionsView()

    def put(client_id: str, filter: str, qos: int = 0) -> None:
        record = SubscriptionRecord(client_id, filter, "gw1", qos)
        key = subscription_record.encode_key(client_id, filter)
        view.take(key, subscription_record.encode_value(record))

    def end(client_id: str, filter: str) -> None:
        view.take(subscription_record.encode_key(client_id, filter), None)

    for filter in ("b", "a", "c"):
        put("id", filter)
    put("id", "a", 2)
    put("other", "a")
    assert [(subscription.filter, subscription.qos) for subscription in view.of_client("id")] == [
        ("a", 2),
        ("b", 0),
        ("c", 0),
    ]
    assert (view.count("id"), view.count("other"), view.count("nobody"), len(view)) == (3, 1, 0, 4)
    for filter in ("b", "nothing", "a", "c", "c"):
        end("id", filter)
    assert (view.count("id"), view.of_client("id"), len(view)) == (0, [], 1)
    end("other", "a")
    assert view.find(SubscriptionQuery(), 0, 10) == (0, [])


def test_a_malformed_record_deletes_its_subscription() -> None:
    view = SubscriptionsView()
    key = subscription_record.encode_key("id", "a")
    view.take(key, subscription_record.encode_value(SubscriptionRecord("id", "a", "gw1")))
    with pytest.raises(RecordError):
        view.take(key, b"[]")
    assert len(view) == 0


def retain(view: RetainedMessages, offset: int, payload: bytes, expiry: int | None = None) -> None:
    """A record of the topic `t`, of a publish at an offset."""
    said = MessageProperties(expiry, None if expiry is None else 1_000)
    record = RetainedRecord(PublishRecord("t", payload, qos=1, properties=said), 0, offset)
    headers = retained_record.encode_headers(record)
    view.take((0, 100 - offset), 5, b"t", payload or None, headers, now_ms=2_000)


def test_the_newest_publish_wins_in_any_record_order() -> None:
    """I9: gateways may append records in another order than their publishes."""
    view = RetainedMessages()
    retain(view, 7, b"newer")
    retain(view, 3, b"old")
    found = view.get("t")
    assert (found.place.size, found.place.offset) == (5, 93)
    retain(view, 9, b"")
    retain(view, 7, b"newer")
    assert (view.get("t"), len(view)) == (None, 0)
    assert view.find(RetainedQuery(), 0, 10) == (0, [])


def test_expiry() -> None:
    view = RetainedMessages()
    retain(view, 1, b"1", expiry=60)
    view.expire(60_999)
    found = view.get("t")
    assert found.expires_at_ms == 61_000
    view.expire(61_000)
    assert (view.get("t"), len(view)) == (None, 0)


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(5))
def test_subscriptions_are_found_as_a_plain_list_would_find_them(seed):
    chance, view, held = random.Random(seed), SubscriptionsView(), {}

    def levels(*names):
        return "/".join(chance.choices(["a", "a!", "", 'é"', "$x", *names], k=chance.randint(1, 3))) or "a"

    for _ in range(1_500):
        filter, group = levels("+") + chance.choice(["", "/#"]), chance.choice([None, None, "g"])
        record = SubscriptionRecord(chance.choice("cd"), filter, "gw1", chance.randrange(3), group)
        name = record.subscribed_filter, record.client_id
        key = subscription_record.encode_key(record.client_id, record.subscribed_filter)
        held[name] = None if chance.random() < 0.3 else record
        view.take(key, held[name] and subscription_record.encode_value(record))
    records = [record for _, record in sorted(held.items()) if record]
    assert view.of_client("c") == [record for record in records if record.client_id == "c"]
    for topic in (levels() for _ in range(100)):
        expected = [record for record in records if matches(record.filter, topic)]
        assert view.find(SubscriptionQuery(topic=topic), 0, 10_000) == (len(expected), expected)
