"""The store's faults have their effect on a real Valkey."""

import asyncio
import signal

import pytest
from redis import Redis, ResponseError

from admin.stack.ports import free_ports
from admin.stack.supervisor import Supervisor
from admin.stack.valkey import SECONDS_TO_START, STARTED, ValkeyServer
from tests.chaos.context import until
from tests.chaos.store_faults import Replica, denying

pytestmark = pytest.mark.system


@pytest.fixture
def valkey(tmp_path):
    server = ValkeyServer(tmp_path / "valkey", *free_ports(1))
    with Supervisor(tmp_path / "logs") as supervisor, Redis.from_url(server.url) as client:
        supervisor.start(server.prepare())
        supervisor.wait_for("valkey", STARTED, SECONDS_TO_START)
        yield server, supervisor, client


async def test_a_denied_command_fails_a_script_halfway(valkey):
    server, _, client = valkey

    def fails():
        try:
            client.eval("redis.call('INCR', 'count') redis.call('XADD', 'stream', '*', 'a', 'b')", 0)
        except ResponseError:
            return True
        return False

    writing = asyncio.create_task(until(fails))
    async with denying(server.url, "xadd"):
        await writing
    assert not fails()
    assert int(client.get("count")) == client.xlen("stream") + 1


def test_a_promoted_replica_lacks_the_later_writes(valkey):
    server, supervisor, client = valkey
    client.set("key", "old")
    replica = Replica(server.data)
    assert replica.lag == 0
    client.set("key", "new")
    assert replica.lag > 0
    replica.promote()
    client.set("key", "newer")
    supervisor.signal("valkey", signal.SIGKILL)
    supervisor.wait_for_restart("valkey", 0, STARTED, SECONDS_TO_START)
    assert client.get("key") == b"old"
