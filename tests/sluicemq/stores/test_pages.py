"""Reads are bounded in bytes, and a write costs only its own changes (I24)."""

import pytest

from sluicemq.contracts.persisted_log import PartitionFold
from sluicemq.contracts.persisted_record import Message
from sluicemq.stores import Limits, open_store
from tests.sluicemq.stores.rows import message, write
from tests.sluicemq.stores.servers import running

SHARED = [("filter", b"$share/g/a")]


@pytest.mark.parametrize("large", [{"value": bytes(9_000)}, {"headers": [("property", b"p" * 9_000)]}])
def test_clients_share_one_page_and_the_rest_is_listed(store, large, monkeypatch):
    monkeypatch.setattr("sluicemq.stores.redis._LISTED_BYTES", 50_000)
    write(store, *(message(at, "ab"[at % 2], **large) for at in range(100)), message(100, headers=SHARED))
    a, b = store.backlogs(0, ["a", "b"], 35_000).values()
    assert ([message.offset for message in a.messages], b.messages) == ([0, 2, 4], [])
    assert (list(a.unread), list(b.unread)) == (list(range(6, 101, 2)), list(range(1, 100, 2)))
    assert (list(a.unread_shared), list(b.unread_shared)) == ([100], [])
    for start, size, expected in [
        (5, 1, [6]),
        (6, 200_000, range(6, 46, 2)),
        (98, 1 << 20, [98, 100]),
        (101, 1, []),
    ]:
        assert [message.offset for message in store.page(0, "a", start, size)] == list(expected)


def test_a_listing_that_the_limit_overtakes_begins_again(monkeypatch):
    monkeypatch.setattr("sluicemq.stores.redis._LISTED_BYTES", 3_000)
    with running("redis") as server:
        store = open_store(**server.fresh(), limits=Limits(20))
        write(store, *map(message, range(20)))
        read = store._list

        def read_then_trim(*arguments):
            store._list, first = read, read(*arguments)
            write(store, *map(message, range(20, 30)))
            return first

        store._list = read_then_trim
        backlog = store.backlog(0, "a", 0)
        store.close()
    assert (list(backlog.unread), backlog.overflow.offsets) == (list(range(10, 30)), range(10))


@pytest.mark.integration
def test_later_batches_do_not_pay_for_a_broadcasts_recipients(store):
    write(store, *(Message(at, f"c{at}", 0, 7, "t", "t", b"", ()) for at in range(1_000)))
    for at in range(1_000, 1_005):
        fold = PartitionFold(store.partition_position(0))
        fold.take(Message(at, f"other{at}", 1, at, "t", "t", b"", ()))
        batch, before = fold.batch(), store.operations
        store.write(0, batch)
        assert store.operations - before < 30
        assert store.partition_position(0) == batch.position
