"""A node's metrics and health."""

import asyncio
from contextlib import closing

from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.health import Failure
from sluicemq.telemetry.node.event_loop import BLOCKED_SECONDS, LoopMonitor
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.node.observed import Observed


async def test_two_roles_share_one_endpoint():
    counters = Counters(inbox_records=4)
    edge = Indicators(counters, gauges={"connections": lambda: 2})
    coordinator = Indicators(
        counters, {"kafka": lambda: None}, {"router": lambda: Failure("down")}, {"remote_edges": lambda: 3}
    )
    with closing(Observed("gw1", "combined", None)) as observed:
        assert list(observed.ready.failures()) == ["started"]
        observed.watch(edge | coordinator)
        observed.started()
        assert observed.ready.names == ["started", "kafka", "router"]
        assert list(observed.ready.failures()) == ["router"]
        sample = observed.registry.get_sample_value
        assert await asyncio.to_thread(sample, "sluicemq_gateway_connections") == 2
        assert await asyncio.to_thread(sample, "sluicemq_gateway_remote_edges") == 3
        assert (
            await asyncio.to_thread(sample, "sluicemq_gateway_intake_records_total", {"source": "inbox"}) == 4
        )


async def test_a_blocked_event_loop():
    now = 0.0
    monitor = LoopMonitor(lambda: now)
    monitor.start()
    assert (monitor.failure(), monitor.delay) == (None, 0.0)
    now = BLOCKED_SECONDS + 1
    assert monitor.failure() is not None
    monitor.stop()
    monitor.start()
    assert monitor.failure() is None
    assert monitor.delay > BLOCKED_SECONDS
