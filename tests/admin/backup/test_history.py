"""A gateway sends a restored queue by the subscriptions that it would have used in the old cluster."""

import random
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import msgspec
import pytest

from admin.backup import queues, restoring
from admin.backup.entries import Entry
from admin.backup.sessions import StoredSession
from edge.gateway.delivery.sender import _as_routed, _merged
from edge.gateway.matching import local
from edge.gateway.matching.history import DeliveryPath, SubscriptionHistory
from sluicemq.contracts import persisted_record, session_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord, encode_headers, routes_version_header
from sluicemq.contracts.routed_record import Route
from sluicemq.contracts.session_event import StoredChange, StoredHistory, Subscription
from sluicemq.contracts.session_record import OFFLINE, SessionRecord
from sluicemq.formats.topics import matches
from tests.seeds import seeds

FILTERS, NAMES = ("a", "b", "+"), ("a", "b")
TOPICS = KafkaTopics("saved")


def headers_at(qos):
    return encode_headers(PublishRecord("t", b"", "publisher", "n", qos))


def changing_session(choose):
    """A client changes its subscriptions between messages, some of which get the routes from before the change."""
    versions, changes, queue, taken = [{"a": Subscription("a", 1)}], [], [], []
    for offset in range(40):
        if choose.random() < 0.2:
            name, held = choose.choice(FILTERS), dict(versions[-1])
            old = held.pop(name, None)
            if old is None or choose.random() < 0.8:
                floors = old.floors if old else (offset,)
                held[name] = Subscription(
                    name, choose.randrange(3), subscription_id=offset + 1, floors=floors
                )
            undo = ((old,), ()) if old else ((), (name,))
            changes.append(StoredChange((offset,), (offset + choose.randrange(3),), *undo, (len(versions),)))
            versions.append(held)
            continue
        topic, read = choose.choice(NAMES), max(0, len(versions) - choose.choice((1, 1, 2)))
        routes, headers = versions[read].values(), headers_at(2)
        if not all(route.qos for route in routes):
            headers.append(routes_version_header({0: read}))
        if name := next(
            (route.filter for route in routes if route.qos and matches(route.filter, topic)), None
        ):
            headers += [("topic", topic.encode()), ("id", b"0:%d" % offset), ("filter", name.encode())]
            queue.append(persisted_record.decode(offset, b"lamp", b"%d" % offset, headers))
            if changes and choose.random() < 0.1:
                taken.append((False, 0, offset))
    if changes and choose.random() < 0.3:
        changes[-1] = replace(changes[-1], end=None, routes_version=())
    history = StoredHistory(1, tuple(changes), tuple(taken)) if changes else None
    record = SessionRecord(OFFLINE, "n", "b", "c", 60, 5, "DEVICE", 1, history=history)
    return StoredSession("lamp", record, list(versions[-1].values())), queue


def through_backup(session, queue):
    source = SimpleNamespace(_persisted=Mock(take=lambda _: (queue, set())))
    saved = msgspec.json.encode(list(queues.Queues._of_session(source, session, 2)))
    messages, parts = [], []

    def append(topic, key, value, headers, _partition):
        if topic == TOPICS.persisted:
            messages.append(persisted_record.decode(len(messages), key, value, headers))
        elif topic == TOPICS.sessions:
            parts.append(session_record.decode(key, value, headers))

    logs = Mock(ends=lambda _: {0: len(messages)}, partitions=lambda _: 1, append=append, is_repeated=False)
    restoring._Queues(logs, TOPICS, None).restore(msgspec.json.decode(saved, type=list[Entry]))
    return StoredSession("lamp", parts[0], parts[1:]), messages


def matching(session, topic):
    held = session.subscriptions.items()
    return {name: local.Subscription.of(subscription) for name, subscription in held if matches(name, topic)}


def sent(session, queue):
    """By payload, the QoS with which the session's log delivers it."""
    found, stored = {}, session.record.history
    for message in queue:
        held = matching(session, message.topic)
        if held and stored:
            held = _as_routed(SubscriptionHistory(stored), message, held, False, False)
        if (merged := _merged(held, message, False)) and merged[0].qos:
            found[message.value] = merged[0].qos
    return found


@pytest.mark.parametrize("seed", seeds(50))
def test_a_restored_queue_is_sent_as_it_was_routed(seed):
    state = changing_session(random.Random(seed))
    expected = sent(*state)
    for _ in range(2):  # a restored cluster is saved again
        state = through_backup(*state)
        assert sent(*state) == expected


@pytest.mark.parametrize("path", DeliveryPath)
def test_new_messages_follow_the_current_subscriptions(path):
    for seed in range(20):
        session, _ = through_backup(*changing_session(random.Random(seed)))
        history, current = SubscriptionHistory(session.record.history), matching(session, "a")
        route, headers = Route(0, 0, "a", "a"), [routes_version_header({0: 0})]
        assert history.applicable(route, headers, current, is_own=False, path=path) == current


def test_a_restored_message_predates_a_change_in_the_new_cluster():
    old, record = Subscription("a", 1), SessionRecord(OFFLINE, "n", "b", "c", 60, 5, "DEVICE", 1)
    route = [("topic", b"a"), ("id", b"0:7"), ("filter", b"a")]
    message = persisted_record.decode(
        0, b"lamp", b"m", [*headers_at(1), routes_version_header({0: 900}), *route]
    )
    _, queue = through_backup(StoredSession("lamp", record, [old]), [message])
    lowered = replace(record, history=StoredHistory(1, (StoredChange((0,), (0,), (old,), (), (2,)),)))
    assert sent(StoredSession("lamp", lowered, [Subscription("a", 0)]), queue) == {b"m": 1}
