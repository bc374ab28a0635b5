"""Long queues, missing topics and a failing store, which seeds leave out."""

from contextlib import closing
from unittest.mock import Mock

import pytest

from coordinator.sessions.effects import RemoveTopic
from sluicemq.contracts import command_answer, session_event, session_record
from sluicemq.contracts.persisted_record import EventKind, encode_event
from sluicemq.contracts.session_event import (
    APPLICATION,
    CHANGE,
    DEVICE,
    NEVER,
    CommandGiven,
    ConnectionEnded,
    QueuedLate,
    Subscribed,
    Subscription,
)
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.shared_record import member_queue
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.topic_cache import MISSING
from sluicemq.stores import Limits, open_store
from sluicemq.stores.errors import StoreUnavailableError
from tests.coordinator.sessions.returns.members import GROUP, TOPICS, Connection, Members, without_kafka  # noqa: F401
from tests.coordinator.shares.test_dispatch import message

both_kinds = pytest.mark.parametrize("kind", [DEVICE, APPLICATION])


@pytest.fixture
def store(tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/store.db", limits=Limits(100))) as store:
        yield store


def busy_member(store, kind, count=10, *, has_own=False, qos=2, granted=2):
    """A world, and the connection of its only member, with two of `count` jobs in flight."""
    world = Members(kind, store, Subscription(GROUP, granted))
    topic = TOPICS.persisted if kind == DEVICE else TOPICS.application("stays")
    for number in range(count):
        world.write([(topic, b"%d" % number, b"stays", message(qos, f"1000001:{number}", GROUP), None)])
        if has_own and number:
            world.write([(topic, b"own", b"stays", message(1, f"0:{number}", "t"), None)])
    world.connections["stays"].pump()
    return world, world.connections["stays"]


def returned(world):
    for _ in range(60):
        world.finish_read()
        world.step_owner()
    return [int(record.value()) for record in world.logs[world.topic]]


@both_kinds
def test_a_member_that_is_alone_keeps_its_jobs_until_another_comes(store, kind):
    world, member = busy_member(store, kind)
    member.close(NEVER)
    assert returned(world) == []
    world.announce("another", online=True)
    assert returned(world) == list(range(2, 10))


@both_kinds
def test_an_offline_member_that_an_administrator_unsubscribes_returns_its_jobs(store, kind):
    world, member = busy_member(store, kind)
    member.close(NEVER)
    world.event("stays", CommandGiven("id", CHANGE, filters=(GROUP,)))
    assert returned(world) == list(range(2, 10))


@both_kinds
def test_qos_2_that_was_sent_stays_even_if_the_subscription_is_lowered(store, kind):
    world, member = busy_member(store, kind)
    member.send("stays", Subscribed("n", member.id, (Subscription(GROUP, 1),)))
    member.close(0)
    assert returned(world) == list(range(2, 10))
    assert world.context.counters.shared_dropped_sent == 2


@pytest.mark.integration
def test_the_progress_stays_small_however_many_jobs_lie_between_other_messages(store):
    world, member = busy_member(store, APPLICATION, 52_000, has_own=True)
    world.announce("another", online=True)
    member.close(NEVER)
    assert returned(world) == list(range(2, 52_000))
    key = session_record.progress_key("stays")
    [stored] = [record.value() for record in world.latest(TOPICS.sessions, 0, 0, None) if record.key() == key]
    assert len(stored) < 500_000
    assert len(session_record.decode(key, stored).returned) == 1


def test_declined_jobs_that_the_store_has_dropped_come_from_the_log(store):
    world, member = busy_member(store, DEVICE, 2_500)
    world.sink()
    member.toggle()
    member.flush()
    assert returned(world) == list(range(2, 2_500))


@pytest.mark.integration
@pytest.mark.parametrize("expiry", [NEVER, 0])
def test_jobs_beyond_the_stores_limit_return_in_portions(store, expiry):
    world, member = busy_member(store, DEVICE, 7_000)
    world.sink()
    world.announce("another", online=True)
    member.close(expiry)
    assert sorted(returned(world)) == list(range(2, 7_000))
    assert world.context.counters.shared_dropped_sent == (0 if expiry else 2)


def test_an_ended_members_jobs_come_from_the_store_once_the_log_has_lost_them(tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/store.db")) as store:
        world, member = busy_member(store, DEVICE, 5_000)
        world.sink()
        world.log_starts[TOPICS.persisted] = 5_000
        member.close(0)
        assert returned(world) == list(range(2, 5_000))


def test_a_read_begins_again_if_the_sink_and_the_retention_overtake_it(store):
    world, member = busy_member(store, DEVICE)
    value, headers = encode_event(EventKind.ACKED, [2, 3])
    world.write([(TOPICS.persisted, value, b"stays", headers, None)])

    def overtaken(topic, *place):
        for record in Members.records(world, topic, *place):
            yield record
            if record.offset() == 5:
                world.sink()
                world.log_starts[topic] = 11

    world.records = overtaken
    member.close(0)
    assert returned(world) == list(range(4, 10))


@pytest.mark.mqtt(v5="4.8.2-5")
@both_kinds
@pytest.mark.parametrize(("published", "granted", "first_returned"), [(1, 2, 0), (2, 1, 0), (2, 2, 2)])
def test_only_what_was_sent_at_qos_2_goes_to_no_other_member(store, kind, published, granted, first_returned):
    world, member = busy_member(store, kind, qos=published, granted=granted)
    member.close(0)
    assert returned(world) == list(range(first_returned, 10))


def test_late_deliveries_return_once_although_the_queue_has_been_cleared(store):
    world, member = busy_member(store, DEVICE, 0)
    for number in range(3):
        world.write(
            [(TOPICS.persisted, b"%d" % number, b"stays", message(1, f"1000001:{number}", GROUP), None)]
        )
    for kind, offsets in (EventKind.ACKED, [0]), (EventKind.CLEARED, []):
        value, headers = encode_event(kind, offsets)
        world.write([(TOPICS.persisted, value, b"stays", headers, None)])
    world.write([(TOPICS.persisted, b"3", b"stays", message(1, "1000001:3", GROUP), None)])
    member.close(0)
    for _ in range(2):
        world.event("stays", QueuedLate((0, 1, 5)))
        assert sorted(returned(world)) == [1, 3]


def test_a_clean_member_that_its_lost_node_has_put_back_returns_its_jobs_once(store):
    world, _ = busy_member(store, DEVICE, 0)
    queue = member_queue("lost").encode()
    for number in range(3):
        world.write([(TOPICS.persisted, b"%d" % number, queue, message(2, f"1000001:{number}", GROUP), None)])
        if number == 1:
            value, headers = encode_event(EventKind.CLEARED)
            world.write([(TOPICS.persisted, value, queue, headers, None)])
    for _ in range(2):
        world.event("clean", ConnectionEnded("n", "boot", "lost", 0, 0, queue_floor=1))
        assert sorted(returned(world)) == [1, 2]


@pytest.mark.parametrize(("kind", "reason"), [(APPLICATION_KIND, 0x83), (DEVICE_KIND, 1)])
def test_an_administrator_cannot_put_an_offline_device_among_applications(store, kind, reason):
    world, member = busy_member(store, DEVICE, 0)
    member.close(NEVER)
    wanted = Subscription("$share/other/t", 1)
    world.groups.put(record_of("another", "n", wanted, kind))
    world.event("stays", CommandGiven("id", CHANGE, subscriptions=(wanted,)))
    returned(world)
    [answer] = world.logs[TOPICS.command_answers]
    assert command_answer.decode(answer.key(), answer.value()).reasons == (reason,)


def test_an_ended_applications_own_messages_are_counted_once(store):
    world, member = busy_member(store, APPLICATION, 2_500, has_own=True)
    repeated = [(TOPICS.application("stays"), b"own", b"stays", message(1, "0:7", "t"), None)]
    world.write(repeated)
    member.close(0)
    assert returned(world) == list(range(2, 2_500))
    assert world.context.counters.dropped_session_ended == 2_499


@pytest.mark.parametrize("expiry", [NEVER, 0])
def test_a_failing_store_delays_the_return_but_no_other_connect(store, expiry):
    world, member = busy_member(store, DEVICE)
    world.announce("another", online=True)
    store.backlogs = Mock(side_effect=StoreUnavailableError("redis://127.0.0.1", "injected"))
    member.close(expiry)
    assert returned(world) == []
    Connection(world, "new", clean_start=False)
    assert returned(world) == []
    assert world.logs[TOPICS.session_responses("n")][-1].key() == b"new"
    del store.backlogs
    assert returned(world) == list(range(2, 10))


@pytest.mark.parametrize("is_removed", [False, True])
def test_an_ended_applications_topic_stays_until_its_group_has_the_jobs_or_is_removed(store, is_removed):
    def look_up(topic):
        if topic == world.topic:
            raise KafkaException(MISSING)

    world, member = busy_member(store, APPLICATION)
    world.partition_count = look_up
    world.context.topic_cache.problem = lambda _: MISSING if is_removed else None
    member.close(0)
    assert returned(world) == []
    assert world.context.counters.shared_dropped_unreachable == (8 if is_removed else 0)
    assert (RemoveTopic("stays") in world.partition.ownership.expire(1 << 60)) is is_removed


@pytest.mark.parametrize("offsets", [[-1], [1 << 63], list(range(2_001))], ids=["negative", "huge", "many"])
def test_invalid_declined_offsets_are_rejected(offsets):
    with pytest.raises(RecordError):
        session_event.decode_event(f'{{"type":"declined","connection":"c","offsets":{offsets}}}'.encode())
