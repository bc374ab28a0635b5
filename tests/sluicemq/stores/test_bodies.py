"""Messages that share bodies read like any others, take their room once, and leave nothing behind (I25)."""

import sys
from contextlib import suppress
from random import Random

import pytest

from sluicemq.contracts.persisted_log import ClientChanges, PartitionFold
from sluicemq.contracts.persisted_record import decode_all, encode_list_key
from sluicemq.stores import Limits, StoreUnavailableError, open_store
from sluicemq.stores.redis import RedisStore
from tests.sluicemq.stores.faults import RedisFaults, SqlFaults
from tests.sluicemq.stores.rows import acked, cleared, message, received

CLIENTS = ("a", "b:1", "gerät")


def broadcast(offset, clients, value, *headers):
    routed = [*headers, ("topic", b"t"), ("id", b"0:%d" % offset), ("filter", b"f")]
    return decode_all(offset, encode_list_key(map(str.encode, clients), 0), value, routed)


def sink(store, log, smallest_body=20):
    fold = PartitionFold(store.partition_position(0))
    for record in log:
        fold.take_all(record)
    store.write(0, fold.batch(smallest_body))
    store.sweep(0)


def bodies(store):
    if not isinstance(store, RedisStore):
        with store._engine.connect() as connection:
            return connection.exec_driver_sql("SELECT count(*) FROM persisted_body").scalar()
    [count] = {
        store._client.zcard(store._key(0, "bodies")),
        *(len(list(store._scan(name))) for name in ("body", "holders")),
    }
    return count


def queues(store):
    found = {name: store.backlog(0, name) for name in CLIENTS}
    return {name: (backlog.messages, backlog.received) for name, backlog in found.items()}


@pytest.mark.integration
@pytest.mark.parametrize("has_faults", [False, True], ids=["limits", "failures and rollbacks"])
def test_a_store_with_bodies_equals_one_without(reopen, clock, tmp_path, request, has_faults):
    limits, chance, log = Limits(1_000 if has_faults else 5, 60), Random(1), []
    store, plain = reopen(limits), open_store(f"sqlite:///{tmp_path}/plain.db", limits=limits, clock=clock)
    request.addfinalizer(plain.close)
    faults = (RedisFaults if isinstance(store, RedisStore) else SqlFaults)(store)
    can_copy, copy = has_faults and "cluster" not in request.node.name, None
    for _ in range(60):
        for at in range(len(log), len(log) + chance.randrange(1, 8)):
            name, earlier = chance.choice(CLIENTS), max(at - chance.randrange(1, 9), 0)
            value = chance.choice([b"", b"x" * 30, b"%30d" % at])
            expiry = [("message-expiry", b"1"), ("published-at", b"%d" % (at + 1))] * chance.randrange(2)
            choices = (
                broadcast(at, chance.sample(CLIENTS, chance.choice([2, 3])), value, *expiry),
                [message(at, name, value)],
                [acked(at, earlier, client_id=client) for client in CLIENTS],
                [received(at, earlier, client_id=name)],
                [cleared(at, name)],
            )
            log += chance.choices(choices, [8, 4, 8, 2, 1])
        if has_faults:
            faults.commands_left = chance.randrange(40)
            with suppress(StoreUnavailableError):
                sink(store, log)
            faults.commands_left = None
            store.sweep(0)
        if can_copy and chance.random() < 0.2:
            copy = faults.copy() if copy is None else faults.restore(copy)
        sink(store, log)
        sink(plain, log, sys.maxsize)
        assert queues(store) == queues(plain)
    assert bodies(store) > bodies(plain) == 0
    sink(store, [[cleared(len(log) + at, name)] for at, name in enumerate(CLIENTS)])
    assert bodies(store) == 0


@pytest.mark.integration
@pytest.mark.parametrize("end", ["acknowledged", "released", "too old"])
def test_a_body_lasts_as_long_as_its_last_message(store, clock, monkeypatch, end):
    monkeypatch.setattr("sluicemq.stores.redis_sweep._BODIES", 3)
    monkeypatch.setattr("sluicemq.stores.sql_sweep._BODIES", 3)
    monkeypatch.setattr("sluicemq.stores.redis_sweep._HOLDERS", 12)
    fleet, chunks = [f"d{number}" for number in range(30)], [b"%100000d" % number for number in range(10)]
    sink(store, [broadcast(at, fleet, chunk) for at, chunk in enumerate(chunks)], 1_024)
    sink(store, [[acked(10, *range(10), client_id=name) for name in fleet if name != "d20"]])
    store.drop_expired()
    assert bodies(store) == 10
    if isinstance(store, RedisStore):
        assert {store._client.zcard(key) for key in store._scan("holders")} == {1}
    backlog = store.backlog(0, "d20", 250_000)
    assert ([message.value for message in backlog.messages], list(backlog.unread)) == (
        chunks[:2],
        list(range(2, 10)),
    )
    assert [message.value for message in store.page(0, "d20", 4, 250_000)] == chunks[4:7]
    if end == "acknowledged":
        sink(store, [[acked(11, *range(10), client_id="d20")]])
        store.sweep(0)
    elif end == "released":
        store.release(0, {"d20": ClientChanges(cleared=11)})
        store.sweep(0, is_thorough=True)
    else:
        clock.now += 61
        assert store.drop_expired() == 10
    assert bodies(store) == 0


@pytest.mark.parametrize("server", ["redis"], indirect=True)
def test_a_message_whose_body_is_gone_is_left_to_the_log(store):
    sink(store, [broadcast(0, CLIENTS, bytes(2_000)), [message(1)]], 1_024)
    store._client.delete(*store._scan("body"))
    assert list(store.backlog(0, "a").unread) == [0, 1]
    assert [message.offset for message in store.page(0, "a", 0)] == [1]
