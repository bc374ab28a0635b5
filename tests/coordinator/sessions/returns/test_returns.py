"""Long queues, missing topics and a failing store, which seeds leave out."""

from contextlib import closing
from unittest.mock import Mock

import pytest

from contracts import session_event, session_record
from contracts.session_event import APPLICATION, CHANGE, DEVICE, NEVER, CommandGiven, Subscribed, Subscription
from coordinator.sessions.effects import RemoveTopic
from kafkaio import KafkaException
from kafkaio.topic_cache import MISSING
from sluicemq.formats.errors import RecordError
from stores import Limits, open_store
from stores.errors import StoreUnavailableError
from tests.coordinator.sessions.returns.members import GROUP, Connection, Members, without_kafka  # noqa: F401
from tests.coordinator.shares.simulation import TOPICS
from tests.coordinator.shares.test_dispatch import message

both_kinds = pytest.mark.parametrize("kind", [DEVICE, APPLICATION])


def busy_member(kind, count=10, *, has_own=False, store=None):
    """A world, and the connection of its only member, with two of `count` QoS 2 jobs in flight."""
    world = Members(kind, store)
    topic = TOPICS.persisted if kind == DEVICE else TOPICS.application("stays")
    for number in range(count):
        world.write([(topic, b"%d" % number, b"stays", message(2, f"1000001:{number}", GROUP), None)])
        if has_own and number:
            world.write([(topic, b"own", b"stays", message(1, f"0:{number}", "t"), None)])
    world.connections["stays"].pump()
    return world, world.connections["stays"]


def returned(world):
    for _ in range(60):
        world.now += 0.5
        world.finish_read()
        world.owners.assigned.step()
    return [int(record.value()) for record in world.logs[world.topic]]


@both_kinds
def test_a_member_that_is_alone_keeps_its_jobs_until_another_comes(kind):
    world, member = busy_member(kind)
    member.close(NEVER)
    assert returned(world) == []
    world.announce("another", online=True)
    assert returned(world) == list(range(2, 10))


@both_kinds
def test_an_offline_member_that_an_administrator_unsubscribes_returns_its_jobs(kind):
    world, member = busy_member(kind)
    member.close(NEVER)
    world.event("stays", CommandGiven("id", CHANGE, filters=(GROUP,)))
    assert returned(world) == list(range(2, 10))


@both_kinds
def test_qos_2_that_was_sent_stays_even_if_the_subscription_is_lowered(kind):
    world, member = busy_member(kind)
    member.send("stays", Subscribed("n", member.id, (Subscription(GROUP, 1),)))
    member.close(0)
    assert returned(world) == list(range(2, 10))
    assert world.context.counters.shared_dropped_sent == 2


@pytest.mark.integration
def test_the_progress_stays_small_however_many_jobs_lie_between_other_messages():
    world, member = busy_member(APPLICATION, 52_000, has_own=True)
    world.announce("another", online=True)
    member.close(NEVER)
    assert returned(world) == list(range(2, 52_000))
    key = session_record.progress_key("stays")
    [stored] = [one.value() for one in world.latest(TOPICS.sessions, 0, 0, None) if one.key() == key]
    assert len(stored) < 500_000
    assert len(session_record.decode(key, stored).returned) == 1


def test_declined_jobs_that_the_store_has_dropped_come_from_the_log():
    world, member = busy_member(DEVICE, 2_500)
    world.queue = lambda key: Members.queue(world, key)[-100:]
    member.toggle()
    member.flush()
    assert returned(world) == list(range(2, 2_500))


@pytest.mark.integration
@pytest.mark.parametrize("expiry", [NEVER, 0])
def test_jobs_beyond_the_stores_limit_return_in_portions(expiry, tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/store.db", limits=Limits(100))) as store:
        world, member = busy_member(DEVICE, 7_000, store=store)
        world.sink()
        world.announce("another", online=True)
        member.close(expiry)
        assert sorted(returned(world)) == list(range(2, 7_000))
        assert world.context.counters.shared_dropped_sent == (0 if expiry else 2)


def test_an_ended_applications_own_messages_are_counted_once():
    world, member = busy_member(APPLICATION, 2_500, has_own=True)
    repeated = [(TOPICS.application("stays"), b"own", b"stays", message(1, "0:7", "t"), None)]
    world.write(repeated)
    member.close(0)
    assert returned(world) == list(range(2, 2_500))
    assert world.context.counters.dropped_session_ended == 2_499


def test_a_failing_store_delays_the_return_but_no_connect():
    world, member = busy_member(DEVICE)
    world.announce("another", online=True)
    world.queue = Mock(side_effect=StoreUnavailableError("redis://127.0.0.1", "injected"))
    member.close(NEVER)
    assert returned(world) == []
    Connection(world, "new", clean_start=False)
    assert returned(world) == []
    assert world.logs[TOPICS.session_responses("n")][-1].key() == b"new"
    del world.queue
    assert returned(world) == list(range(2, 10))


@pytest.mark.parametrize("is_removed", [False, True])
def test_an_ended_applications_topic_stays_until_its_group_has_the_jobs_or_is_removed(is_removed):
    def look_up(topic):
        if topic == world.topic:
            raise KafkaException(MISSING)

    world, member = busy_member(APPLICATION)
    world.partition_count = look_up
    world.context.topic_cache.problem = lambda _: MISSING if is_removed else None
    member.close(0)
    assert returned(world) == []
    assert world.context.counters.shared_dropped_unreachable == (8 if is_removed else 0)
    assert (RemoveTopic("stays") in world.owners.assigned.state.ownership.expire(1 << 60)) is is_removed


@pytest.mark.parametrize("offsets", [[-1], [1 << 63], list(range(2_001))], ids=["negative", "huge", "many"])
def test_invalid_declined_offsets_are_rejected(offsets):
    with pytest.raises(RecordError):
        session_event.decode_event(f'{{"type":"declined","connection":"c","offsets":{offsets}}}'.encode())
