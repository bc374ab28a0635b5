"""Fleets on one gateway: firmware for all, and more impatient devices than it can admit within their patience."""

import asyncio
import re
import threading
from itertools import pairwise

import httpx
import pytest
import uvloop

from admin.stack.embedded import StackOptions
from bench.fleet.links import Listeners
from bench.fleet.retrying import Retries
from bench.load.connections import allow_files
from bench.load.process import ROOT
from tests.chaos.fleet_storm import Storm, run_storm
from tests.sizes.load import Load, check_memory
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.system, pytest.mark.timeout(1_200)]

# The devices cost several times their patience in CPU alone, and retry at once. A gateway that starts every CONNECT
# then serves only clients that have left, on a much faster machine too. The limit allows for a busy machine whose
# broker syncs each transaction.
STORM = Storm("storm", devices=5_000, limit=600, retries=Retries(patience=2.5, pause=(0.2, 1.0)))
BALANCER_CHECK = re.search(r"httpchk GET (\S+)", (ROOT / "deploy/haproxy.cfg").read_text())[1]


def watch(metrics_url, is_over):
    """Whether each of a balancer's checks passed, and the waiting connects at each."""
    passed, waiting = [], []
    with httpx.Client(base_url=metrics_url.removesuffix("/metrics"), trust_env=False) as http:
        while not is_over.wait(1):
            try:
                passed.append(http.get(BALANCER_CHECK, timeout=3).is_success)
            except httpx.TimeoutException:
                passed.append(False)
            text = http.get("/metrics", timeout=60).text
            waiting += map(float, re.findall(r"^sluicemq_gateway_connects_waiting (.+)", text, re.MULTILINE))
    return passed, waiting


async def watched_storm(port, metrics_url):
    """The checks have their own thread: in the devices' event loop, a request could follow its connect too late."""
    is_over = threading.Event()
    watching = asyncio.create_task(asyncio.to_thread(watch, metrics_url, is_over))
    try:
        outcome = await run_storm(Listeners([port]), STORM)
    finally:
        is_over.set()
    return outcome, *await watching


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    # The gateway inherits the limit, and also holds sockets that were given up.
    allow_files(3 * STORM.devices)
    options = StackOptions(tmp_path_factory.mktemp("fleet"), gateways=1, default_partitions=1)
    with disposable_stack(options) as stack:
        yield stack


def test_an_image_reaches_700_devices(stack):
    """First, because it measures the gateway's peak memory and the size of all logs (I24, I25)."""
    check_memory(stack, Load(payload=1_000 << 10, devices=700, is_queued=True))
    files = *stack.data.glob("kafka/**/0*.log"), *stack.data.glob("valkey/*/*")
    assert sum(file.stat().st_size for file in files) < 35 << 20  # a twentieth of a copy for each


def test_all_devices_of_a_storm_get_in_and_connected_clients_are_unharmed(stack):
    outcome, passed, waiting = uvloop.run(watched_storm(stack.mqtt[0].port, stack.metrics["gw1"]))

    assert outcome.violations == [], outcome
    assert outcome.bystander.pings > outcome.bystander.outstanding_pings
    assert stack.restarts("gw1") == 0
    assert max(waiting) > 0
    assert all(map(any, pairwise(passed))), "a balancer removes a node after two failed checks"
