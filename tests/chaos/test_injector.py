"""The faults that slow a component down, on a stack that only records what is done to it."""

import asyncio
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from tests.chaos import components, injector
from tests.chaos.components import Components
from tests.chaos.context import RunContext, StuckError, until
from tests.chaos.deployment import Deployment, targets_of
from tests.chaos.faults import SLOW, STARVE
from tests.chaos.history import NEVER, History
from tests.chaos.injector import Injector
from tests.chaos.plan import Options
from tests.chaos.timeline import Timeline


@pytest.fixture(autouse=True)
def short_faults(monkeypatch):
    for name in ("_BETWEEN_FAULTS", "_BEFORE_MOVING"):
        monkeypatch.setattr(injector, name, (0, 0))
    monkeypatch.setattr(injector, "_DURATIONS", dict.fromkeys((SLOW, STARVE), (0.05, 0.05)))
    for name in ("_STARVED_PAUSE", "_STARVED_RUN"):
        monkeypatch.setattr(components, name, 0.001)


@pytest.fixture
def deployment():
    stack = Mock(routers=["router", "router2"], **{"supervisor.names": []})
    relays = {name: SimpleNamespace(round_trip=0.0) for name in ("gw1", "edge1", "router", "sink")}
    return Deployment(stack, targets_of(gateways=1, edges=1), relays)


@pytest.fixture
def timeline(tmp_path):
    with closing(Timeline(tmp_path / "timeline.log", print)) as timeline:
        yield timeline


async def inject(deployment, timeline, fault, delivers, patience=60):
    """Inject one fault under traffic that is delivered whenever `delivers()` is true."""
    messages = []

    async def publish():
        while True:
            now = timeline.now()
            messages.append(SimpleNamespace(sent_at=now, delivered_at=now if delivers() else NEVER))
            await asyncio.sleep(0.001)

    context = RunContext(Options(faults=[fault], timeout=patience), timeline, History({}, {"t": messages}))
    parts = Components(deployment.stack, timeline)
    parts.active_router = AsyncMock(return_value="router")
    publishing = asyncio.create_task(publish())
    try:
        [injection] = [failure async for failure in Injector(context, deployment, parts, []).run()]
    finally:
        publishing.cancel()
    [failure] = context.history.failures
    assert (failure.component, failure.ended_at - failure.began_at) == (injection.component, injection.lasted)
    return injection


def signals(stack):
    return [(name, *arguments) for name, arguments, _ in stack.mock_calls if name in ("pause", "resume")]


async def test_a_slow_kafka_delays_all_links_at_once_and_then_none(deployment, timeline):
    seen = []

    def delivers():
        seen.append({relay.round_trip for relay in deployment.relays.values()})
        return True

    injection = await inject(deployment, timeline, "kafka:slow", delivers)
    assert set(map(frozenset, seen)) == {frozenset([0.0]), frozenset([1.0])}
    assert deployment.relays["gw1"].round_trip == 0
    assert "delivered meanwhile" in injection.effects


async def test_a_broker_that_delivers_nothing_while_kafka_is_slow_fails(deployment, timeline):
    with pytest.raises(StuckError, match="while Kafka is slow"):
        await inject(
            deployment, timeline, "kafka:slow", lambda: not deployment.relays["gw1"].round_trip, patience=0.1
        )
    assert deployment.relays["gw1"].round_trip == 0


async def test_a_starved_router_need_not_fail_over(deployment, timeline):
    injection = await inject(deployment, timeline, "router:starve", lambda: True)
    assert injection.failover_seconds is None
    assert signals(deployment.stack)[0] == ("pause", "router")


async def test_starving_alternates_and_leaves_the_component_running(deployment, timeline):
    stack = deployment.stack
    with Components(stack, timeline).starved("gw1"):
        await until(lambda: stack.pause.call_count >= 3)
    sent = signals(stack)
    assert sent[:4] == [("pause", "gw1"), ("resume", "gw1")] * 2
    assert sent[-1] == ("resume", "gw1")
    await asyncio.sleep(0.01)
    assert signals(stack) == sent
