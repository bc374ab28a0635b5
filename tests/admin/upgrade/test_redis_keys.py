"""A session store on Redis with keys as the first releases wrote them, used under the ACL rule of their time."""

from contextlib import closing

import pytest

from admin.upgrade import redis_keys
from admin.upgrade.context import Stores
from sluicemq.stores import Limits, StoreVersionError, open_store, redis_client, stored_headers
from sluicemq.stores.store_id import IdentifiedStore
from tests.sluicemq.stores.rows import message, offsets, write
from tests.sluicemq.stores.servers import PASSWORD, REDIS_CLUSTER, running
from tests.sluicemq.stores.test_redis_requirements import RULE

DAY = 86_400
CLIENT = "a}:position:messages:b"
EXPIRIES = [b"3600", b"soon", *[b"1"] * 38]


@pytest.fixture(scope="module", params=["redis", REDIS_CLUSTER])
def server(request):
    with running(request.param) as server:
        yield server


@pytest.fixture(autouse=True)
def client(server):
    with closing(redis_client.connect(server.fresh()["url"], "")) as client:
        client.flushall()
        client.execute_command("ACL SETUSER", *RULE[2:], "+pexpire")
        for partition in ("tbmq:{p0}", "tbmq:{p1}"):
            client.hset(f"{partition}:position", mapping={"next": len(EXPIRIES), "marks": "{}"})
            for offset, expiry in enumerate(EXPIRIES):
                headers = stored_headers.encode([("message-expiry", expiry), ("published-at", b"1")])
                client.xadd(
                    f"{partition}:messages:{CLIENT}",
                    {"at": 0, "headers": headers, "value": ""},
                    f"{offset}-1",
                )
            client.expire(f"{partition}:messages:{CLIENT}", 7 * DAY)
        yield client


@pytest.fixture
def url(server):
    return server.fresh()["url"].replace(f":{PASSWORD}", "sluicemq:PASSWORD")


@pytest.fixture
def store(url):
    with closing(open_store(url, limits=Limits(messages=3), clock=lambda: 2)) as store:
        yield store


def upgrade(url):
    lines = []
    redis_keys.convert_redis_keys(Stores("tbmq", sessions=url), lines.append)
    return lines


def assert_refused(store, remedy):
    for read in (
        store.partition_position,
        lambda at: store.backlog(at, "c"),
        lambda at: store.waiting(at, "c"),
    ):
        with pytest.raises(StoreVersionError, match=remedy):
            read(1)


def test_queues_open_whole_after_the_upgrade_and_not_before(client, url, store, monkeypatch):
    with monkeypatch.context() as patched:
        patched.setattr(redis_keys, "stored_expires_at_ms", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            upgrade(url)
    assert_refused(store, "cluster upgrade --stores-only --store URL --topic-prefix tbmq")

    assert upgrade(url)
    assert not upgrade(url)
    for partition in (0, 1):
        assert offsets(store, CLIENT, partition) == list(range(40))
        write(store, message(40, CLIENT), partition=partition)
        assert offsets(store, CLIENT, partition) == [0, 1, 40]
        assert client.ttl(f"tbmq:{{p{partition}}}:messages:{CLIENT}") > 50 * 365 * DAY
    assert IdentifiedStore(store, url).identify()


def test_expiries_that_0_2_0_has_indexed_stay(client, url):
    client.hset("tbmq:{p0}:position", "indexed", 1)
    client.zadd(key := f"tbmq:{{p0}}:expiries:{CLIENT}", {"2-1": 1_001})
    client.expire(key, 7 * DAY)
    upgrade(url)
    assert client.ttl(key) > 50 * 365 * DAY


def test_newer_keys_are_refused(client, url, store):
    client.hset("tbmq:{p1}:position", "version", 100)
    with pytest.raises(StoreVersionError, match="newer release"):
        upgrade(url)
    assert_refused(store, "newer release")
