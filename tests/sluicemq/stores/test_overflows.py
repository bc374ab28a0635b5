"""What every store remembers and counts of the messages that it deletes unacknowledged."""

from dataclasses import replace

import pytest

from sluicemq.contracts.client_drops import shortened
from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_record import Event, EventKind
from sluicemq.stores import Limits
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

SHARED = (*HEADERS[:-1], ("filter", b"$share/g/t"))


@pytest.fixture
def store(reopen):
    return reopen(Limits(messages=2))


def dropped(offset, overflow):
    return Event(offset, "a", EventKind.DROPPED, overflow.mark)


@pytest.mark.integration
@pytest.mark.parametrize("client_id", ["a", "long" * 1_000], ids=["short", "long"])
def test_acknowledgements_settle_an_overflow_without_a_drop(store, client_id):
    write(store, *(message(at, client_id) for at in range(5)))
    assert store.overflows(0) == {client_id: Overflow(0, 2, 3, 3)}
    write(store, received(5, 0, client_id=client_id), acked(6, 1, 4, client_id=client_id))
    write(store, acked(7, 0, client_id=client_id), message(8, client_id), message(9, client_id))
    assert store.backlog(0, client_id).overflow == Overflow(0, 3, 4, 2)
    write(store, acked(10, 2, 3, client_id=client_id))
    assert (store.overflows(0), store.counts().dropped) == ({}, 0)


def test_each_drop_names_its_client(store):
    expired = (("message-expiry", b"1"), ("published-at", b"1"), *HEADERS)
    long, ended = "é:" * 1_000, [f"ended:{number}" for number in range(40)]
    write(store, *map(message, range(5)), *(message(at, long, headers=expired) for at in range(5, 11)))
    write(store, *(message(at, name) for at, name in enumerate(ended, 20)))
    write(store, *(cleared(at, name) for at, name in enumerate([*ended, "empty"], 60)))
    drop(store)
    store.drop_expired(2**33)
    assert set(store.drops.take()) == {
        ("a", "queue_limit", 3),
        ("a", "ttl", 2),
        (shortened(long), "message_expiry", 4),
        (shortened(long), "ttl", 2),
        *((name, "session_ended", 1) for name in ended),
    }


def test_a_mark_drops_only_what_it_covers_and_only_once(store):
    write(store, *map(message, range(5)))
    early = store.overflows(0)["a"]
    write(store, message(5))
    late = store.overflows(0)["a"]
    assert write(store, dropped(6, early), message(7)) == 3
    assert write(store, dropped(8, early)) == 0
    assert write(store, dropped(9, late), dropped(10, early)) == 1
    assert drop(store) == 1
    write(store, message(20))
    assert (write(store, dropped(21, early)), store.counts().dropped) == (0, 5)


def test_a_load_ends_an_overflow_and_its_releases_still_count(store):
    write(store, *map(message, range(5)))
    loaded = Event(5, "a", EventKind.DROPPED, (*store.overflows(0)["a"].mark, 2))
    assert write(store, loaded, received(6, 0, 1), acked(7, 0)) == 3
    assert (store.backlog(0, "a").overflow, store.backlog(0, "a").received) == (None, {1})
    write(store, message(8))
    loaded = Event(10, "a", EventKind.DROPPED, (*store.overflows(0)["a"].mark, 0))
    write(store, message(9))
    assert (write(store, loaded), store.overflows(0)) == (1, {"a": Overflow(4, 4, 2, 1)})


def test_a_members_shared_messages_are_remembered_until_a_forwarder_has_checked_them(store):
    records = [message(0), *(message(at, headers=SHARED) for at in range(1, 5))]
    write(store, *records, *(message(at, "$share/g/t", headers=SHARED) for at in range(5, 8)))
    assert {key: overflow.shared for key, overflow in store.overflows(0).items()} == {
        "a": range(1, 3),
        "$share/g/t": range(0),
    }
    write(store, acked(8, 0, 1))
    write(store, acked(9, 1))  # repeated, so the count says that none is left
    checked = store.overflows(0)["a"]
    assert (checked.unsettled, checked.shared) == (0, range(1, 3))
    write(store, message(10))
    write(store, dropped(11, checked))
    assert 3 in store.overflows(0)["a"].shared


@pytest.mark.parametrize("is_counted", [True, False])
def test_what_a_cache_has_trimmed_is_queued_until_its_session_ends(reopen, is_counted):
    store = reopen(Limits(cached=2))
    expired = (("message-expiry", b"1"), ("published-at", b"1"), *HEADERS)
    write(store, *map(message, range(5)))
    write(store, message(5, headers=expired), message(6), acked(7, 0))
    assert store.backlog(0, "a").overflow == Overflow(0, 4, 5, 4, owed_from=0)
    assert (store.waiting(0, "a").messages, store.overflows(0)) == (5, {})
    assert write(store, replace(cleared(8), is_counted=is_counted)) == 0
    assert (store.lost["session_ended"], store.backlog(0, "a").overflow) == (6 * is_counted, None)


def test_a_limit_that_is_set_or_removed_later_applies_from_then_on(reopen):
    cache, limited = reopen(Limits(cached=2)), reopen(Limits(messages=2))
    write(cache, *map(message, range(4)))
    write(limited, message(4))
    assert drop(limited) == 3
    write(cache, message(6))
    assert cache.backlog(0, "a").overflow == Overflow(0, 3, 4, 1, owed_from=3)
    assert (cache.expire_overflows(0, 3), cache.expire_overflows(0, 4), cache.expire_overflows(0, 5)) == (
        0,
        1,
        0,
    )


@pytest.mark.parametrize("limits", [Limits(cached=2), Limits(messages=2)], ids=["cache", "limit"])
def test_a_message_that_the_log_lacks_is_not_trimmed(reopen, limits):
    store = reopen(limits)
    write(store, message(0))
    store.write(0, replace(batch_for(store, *map(message, range(1, 5))), log_start=1))
    if limits.messages is None:
        assert (offsets(store), store.backlog(0, "a").overflow) == ([0, 4], Overflow(1, 3, 3, 3, owed_from=1))
    else:
        assert (offsets(store), store.overflows(0)) == (
            [0, 3, 4],
            {"a": Overflow(0, 2, 2, 2, spared_below=1)},
        )


@pytest.mark.parametrize("is_counted", [True, False])
def test_a_sessions_end_counts_only_what_was_unacknowledged(reopen, is_counted):
    store = reopen(Limits(messages=4))
    write(store, *map(message, range(6)))
    end = replace(cleared(11), is_counted=is_counted)
    batch = batch_for(store, acked(6, 0, 2), received(7, 3), message(8), message(9), acked(10, 8), end)
    assert store.write(0, batch) == 1
    assert (store.lost["session_ended"], batch.clients["a"].discarded) == (
        (2, {9}) if is_counted else (0, set())
    )
    assert (store.overflows(0), store.counts().messages) == ({}, 0)
