"""Expired messages take no room in a queue, on every backend."""

import random

import pytest

from sluicemq.stores import Limits
from sluicemq.stores.expiry import expires_at_ms
from tests.sluicemq.stores.rows import (
    HEADERS,
    acked,
    batch_for,
    cleared,
    drop,
    message,
    offsets,
    received,
    write,
)
from tests.sluicemq.stores.servers import REDIS_CLUSTER


def expiring(offset, clock, seconds, client_id="a"):
    expiry = ("message-expiry", b"%d" % seconds), ("published-at", b"%d" % (clock.now * 1000))
    return message(offset, client_id, headers=(*expiry, *HEADERS))


@pytest.mark.integration
@pytest.mark.mqtt(v5="3.3.2-5")
@pytest.mark.parametrize(("seconds", "age", "lost"), [(1, 1, 0), (3_600, 3_600, 0), (1, 0, 151)])
def test_short_lived_messages_do_not_displace_a_command(reopen, clock, seconds, age, lost):
    store = reopen(Limits(messages=100))
    write(store, message(0))
    burst = [expiring(offset, clock, seconds) for offset in range(1, 251)]
    write(store, *burst[:99])
    clock.now += age
    write(store, *burst[99:110])
    write(store, *burst[110:])
    assert drop(store) == store.counts().dropped == lost
    assert (offsets(store)[0], len(offsets(store))) == (0, 100)
    assert store.waiting(0, "a").messages == (1 if age else 100)


@pytest.mark.integration
@pytest.mark.parametrize(
    "server",
    ["redis", REDIS_CLUSTER, "sqlite", pytest.param("postgresql", marks=pytest.mark.long)],
    indirect=True,
)
def test_a_queue_agrees_with_a_list(reopen, clock):
    store, rng, queue = reopen(Limits(messages=12, ttl_seconds=100)), random.Random(3), {}
    for offset in range(0, 2_000, 10):
        clock.now += rng.choice((0, 1, 1, 20))
        store.drop_expired()
        queue = {at: times for at, times in queue.items() if times[0] >= clock.now - 100}
        records = []
        if queue and (chance := rng.random()) < 0.4:
            gone = list(queue) if chance < 0.03 else [rng.choice(list(queue))]
            records.append(cleared(offset) if chance < 0.03 else rng.choice((acked, received))(offset, *gone))
            queue = {at: times for at, times in queue.items() if at not in gone}
        for at in range(offset + 1, offset + rng.randint(2, 6)):
            seconds = rng.choice((0, 0, 1, 10, 45, 3_600))
            records.append(expiring(at, clock, seconds) if seconds else message(at))
            queue[at] = clock.now, clock.now + (seconds or 1e9)
        doomed = sorted(queue, key=lambda at: (min(queue[at][1], clock.now + 31), at))[:-12]
        lost = sum(queue[at][1] > clock.now for at in doomed)
        write(store, *records)
        assert drop(store) == lost
        kept = offsets(store)
        assert sorted(queue[at][1] for at in kept) == sorted(queue[at][1] for at in queue.keys() - doomed)
        queue = {at: queue[at] for at in kept}
        assert store.waiting(0, "a").messages == sum(expires > clock.now for _, expires in queue.values())


def test_released_messages_are_not_counted_as_expired(store, clock):
    write(store, expiring(0, clock, 1), message(1), expiring(2, clock, 1, "b"))
    store.release(0, batch_for(store, acked(3, 0), cleared(4, "b")).clients)
    clock.now += 1
    write(store, message(5, "b"))
    assert (store.waiting(0, "a").messages, store.waiting(0, "b").messages) == (1, 1)


def test_the_commands_of_a_write_do_not_grow_with_the_queue(reopen, clock):
    costs = []
    for client_id, size, start in (("a", 10, 0), ("b", 1_000, 100)):
        store = reopen(Limits(messages=size))
        write(store, *(expiring(start + number, clock, 1, client_id) for number in range(size)))
        clock.now += 1
        before = store.operations
        write(store, message(start + size, client_id))
        costs.append(store.operations - before)
    assert costs[0] == costs[1]


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ([("message-expiry", b"2"), ("published-at", b"5"), ("message-expiry", b"9")], 2_005),
        ([("message-expiry", b"2")], None),
        ([("message-expiry", None), ("published-at", b"5")], None),
        ([("message-expiry", b"2"), ("published-at", b"9" * 30)], None),
    ],
)
def test_the_expiry_of_a_record(headers, expected):
    assert expires_at_ms(headers) == expected
