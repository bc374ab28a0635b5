"""A Redis that has reached `maxmemory`, or that would evict keys there."""

from contextlib import closing
from unittest.mock import Mock

import pytest
import redis

from sluicemq.stores import StoreFullError, open_store
from tests.sluicemq.stores.rows import acked, message, offsets, received, write
from tests.sluicemq.stores.servers import PASSWORD, running


@pytest.fixture(params=["redis", "cluster"])
def opened(request):
    with (
        running(request.param) as server,
        closing(open_store(**server.fresh())) as store,
        redis.Redis("127.0.0.1", server.port, password=PASSWORD) as client,
    ):
        yield store, client.config_set


@pytest.mark.integration
def test_a_full_server_is_readable_and_accepts_acknowledgements(opened):
    store, configure = opened
    write(store, message(0), message(1), message(2))
    configure("maxmemory", 1)
    write(store, acked(3, 0), received(4, 1))
    before = store.backlog(0, "a")
    assert (offsets(store), before.received) == ([2], {1})
    with pytest.raises(StoreFullError, match="raise maxmemory"):
        write(store, acked(5, 2), message(6))
    assert store.backlog(0, "a") == before


@pytest.mark.integration
def test_reading_works_when_multi_is_rejected(opened, monkeypatch):
    """A full Redis 7 rejects it; the Valkey that runs here does not."""
    store, _ = opened
    client = 'ä"\U0001f600'
    write(store, message(0, client), message(1, client, b"\xff\0"), received(2, 0, client_id=client))

    def read():
        return [(store.partition_position(number), store.backlog(number, client)) for number in (0, 1)]

    expected = read()
    monkeypatch.setattr(
        store._client, "pipeline", lambda **_: Mock(execute=Mock(side_effect=redis.OutOfMemoryError))
    )
    assert read() == expected


@pytest.mark.parametrize("opened", ["redis"], indirect=True)
def test_a_full_redis_6_is_recognized(opened, monkeypatch):
    store, _ = opened
    reply = "Error running script: @user_script: 27: -OOM command not allowed when used memory > 'maxmemory'."
    monkeypatch.setattr(store._client, "eval", Mock(side_effect=redis.ResponseError(reply)))
    with pytest.raises(StoreFullError):
        write(store, message(0))


@pytest.mark.integration
def test_an_eviction_policy_is_reported(opened):
    store, configure = opened
    configure("maxmemory-policy", "volatile-lru")
    assert store.misconfiguration() is None, "nothing is evicted without a limit"
    configure("maxmemory", "1gb")
    assert "volatile-lru" in store.misconfiguration()
    configure("maxmemory-policy", "noeviction")
    assert store.misconfiguration() is None
