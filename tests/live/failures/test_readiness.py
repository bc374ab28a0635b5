"""`/health/ready` is accurate while components are paused and after they resume."""

import time
from collections.abc import Callable, Iterator

import httpx
import pytest

from admin.stack.embedded import Stack
from tests.sluicemq.telemetry.scraping import Scrape

pytestmark = [pytest.mark.system, pytest.mark.timeout(360, func_only=True), pytest.mark.only_real("HTTP")]


@pytest.fixture
def going_on(stack: Stack) -> Iterator[Stack]:
    """The stack, which must become healthy again afterwards."""
    yield stack
    for part in ("kafka", "router", "valkey"):
        stack.resume(part)
    for part in stack.metrics:
        until(lambda part=part: failing(stack, part) == set())  # type: ignore[misc]


def failing(stack: Stack, part: str) -> set[str]:
    """A component's failing checks, combined over the sinks that share a process."""
    status, told = Scrape(stack.metrics[part].removesuffix("/metrics")).ready()
    down = {name for name, check in told["checks"].items() if check["status"] == "down"}
    assert (status == 503) == bool(down)
    assert all(told["checks"][name]["reason"] and told["checks"][name]["since"] for name in down)
    return {name.partition("-")[0] for name in down}


def until(is_so: Callable[[], bool]) -> None:
    """Poll until the condition holds. It has its own deadline, because the test's does not cover the teardown."""
    deadline = time.monotonic() + 240
    while not _is_so_now(is_so):
        assert time.monotonic() < deadline, "the health checks did not reach the expected state"
        time.sleep(0.2)


def _is_so_now(is_so: Callable[[], bool]) -> bool:
    try:
        return is_so()
    except httpx.TransportError:
        return False  # it is being started again


@pytest.mark.long
@pytest.mark.usefixtures("disturbs_kafka")
def test_readiness_fails_while_kafka_is_stalled(going_on: Stack) -> None:
    until(lambda: not failing(going_on, "gw1") and not failing(going_on, "router"))
    going_on.pause("kafka")
    until(lambda: "kafka" in failing(going_on, "gw1"))
    until(lambda: "routing" in failing(going_on, "router"))
    until(lambda: "store" in failing(going_on, "sink"))
    going_on.resume("kafka")
    until(lambda: not failing(going_on, "gw1") and not failing(going_on, "router"))


@pytest.mark.long
def test_readiness_fails_while_router_and_store_are_stalled(going_on: Stack) -> None:
    until(lambda: not failing(going_on, "gw1") and not failing(going_on, "sink"))
    for part in ("router", "valkey"):
        going_on.pause(part)
    until(lambda: failing(going_on, "gw1") == {"router", "store"} and "store" in failing(going_on, "sink"))
    scrape = Scrape(going_on.metrics["gw1"].removesuffix("/metrics"))
    assert scrape.ready("?exclude=router&exclude=store")[0] == 200, "it takes messages"
    for part in ("router", "valkey"):
        going_on.resume(part)
    until(lambda: not failing(going_on, "gw1") and not failing(going_on, "sink"))
