"""The documented ACL rule is enough, and a server that lacks something is reported by name."""

import re
from contextlib import closing
from pathlib import Path

import pytest
import redis

from sinks.persisted.destination import PersistedDestination
from sinks.persisted.store import StoreSettings
from sluicemq.stores import Limits, StoreUnavailableError, open_store
from tests.sluicemq.stores.rows import acked, batch_for, cleared, drop, message, offsets, received, write
from tests.sluicemq.stores.servers import PASSWORD, REDIS_CLUSTER, running
from tests.sluicemq.stores.test_bodies import broadcast, sink
from tests.sluicemq.stores.test_expiry import expiring

ROOT = Path(__file__).parents[3]
RULE = re.search(r"ACL SETUSER .*", (ROOT / "docs/persistence.md").read_text())[0].split()
OPTIONAL = {"+info", "+select", "+asking", "+command", "+cluster|slots"}


@pytest.fixture(scope="module", params=["redis", REDIS_CLUSTER])
def own_server(request):
    with running(request.param) as server:
        yield server


@pytest.fixture(autouse=True)
def admin(own_server):
    with redis.Redis("127.0.0.1", own_server.port, password=PASSWORD) as client:
        client.flushall()
        client.execute_command(*RULE)
        yield client
        client.config_set("maxmemory", 0)


@pytest.fixture
def url(own_server):
    return own_server.fresh()["url"].replace(f":{PASSWORD}", "sluicemq:PASSWORD")


def test_the_rule_has_every_command_of_the_scripts():
    scripts = "".join(path.read_text() for path in (ROOT / "sluicemq/stores").glob("*.lua"))
    assert {"+xadd"} < {f"+{name.lower()}" for name in re.findall(r"call\('(\w+)'", scripts)} <= set(RULE)


def test_the_rule_allows_every_operation(url, admin, clock):
    with closing(open_store(url, limits=Limits(2, 60), clock=clock)) as store:
        store.check_requirements()
        assert not admin.keys()
        write(store, expiring(0, clock, 1), message(1))
        write(store, message(2), message(3), cleared(4, "b"))
        assert (list(store.overflows(0)), drop(store)) == (["a"], 2)
        store.release(0, batch_for(store, acked(6, 2)).clients)
        write(store, received(6, 1))
        assert (offsets(store), store.waiting(0, "a").received, store.counts().dropped) == ([3], 1, 2)
        clock.now += 61
        assert store.drop_expired() == 1


def test_each_denied_command_is_named_even_by_a_full_server(url, admin):
    admin.config_set("maxmemory", 1)
    PersistedDestination(StoreSettings(url)).close()
    for name in (word[1:] for word in RULE if word.startswith("+") and word not in OPTIONAL):
        admin.execute_command(*RULE, f"-{name}")
        with pytest.raises(StoreUnavailableError, match=rf"(?i)\b{name}\b"):
            PersistedDestination(StoreSettings(url))


def test_a_reader_needs_no_write_command(url, admin):
    admin.execute_command(*RULE, "-@write")
    with closing(open_store(url)) as store:
        store.check_requirements(writes=False)
        admin.execute_command(*RULE, "-xrange", "-zrange")
        with pytest.raises(StoreUnavailableError, match="XRANGE, ZRANGE"):
            store.check_requirements(writes=False)


def test_keys_outside_the_rule_are_reported(url):
    with pytest.raises(StoreUnavailableError, match=r"other:\*"):
        PersistedDestination(StoreSettings(url, "other"))


def test_an_old_server_is_reported(url, monkeypatch):
    execute = redis.Redis.execute_command

    def as_redis_6_0(client, *command, **options):
        if command[0] == "XRANGE" and command[2].startswith("("):
            raise redis.ResponseError("Invalid stream ID specified as stream command argument")
        return execute(client, *command, **options)

    monkeypatch.setattr(redis.Redis, "execute_command", as_redis_6_0)
    with pytest.raises(StoreUnavailableError, match=r"older than Redis 6\.2"):
        PersistedDestination(StoreSettings(url))


def test_a_limit_on_the_arguments_of_a_request_is_reported(url, monkeypatch):
    execute = redis.Redis.execute_command

    def as_elasticache_serverless(client, *command, **options):
        if len(command) > 3_999:
            raise redis.ResponseError("too many arguments")
        return execute(client, *command, **options)

    monkeypatch.setattr(redis.Redis, "execute_command", as_elasticache_serverless)
    with pytest.raises(StoreUnavailableError, match="ElastiCache Serverless"):
        PersistedDestination(StoreSettings(url))


def test_releasing_messages_does_not_check_the_bodies(url, admin):
    """A full store is drained by one release for every 500 records of the log."""
    with closing(open_store(url)) as store:
        sink(store, [broadcast(offset, ["offline"], b"%100d" % offset) for offset in range(500)])
        before = admin.info("stats")["total_commands_processed"]
        store.release(0, batch_for(store, acked(500, 0, client_id="offline")).clients)
        assert admin.info("stats")["total_commands_processed"] - before < 50
