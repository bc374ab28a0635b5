"""The whole stack keeps serving at a Kafka round trip of 1 s, while one of its two gateways restarts (I17)."""

import asyncio
import time

import pytest

from admin.stack.embedded import StackOptions
from admin.stack.gateway import LISTENING
from bench.slowdown import KINDS, Clients
from bench.stacks import stack_behind_relay

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

ROUND_TRIP = 1.0
PATIENCE = 180.0
MESSAGES, CONNECTS = 10, 3


async def served_from_now_on(seen):
    """Wait until every subscriber has several new messages, and several new clients have been granted."""
    first_message, first_attempt = len(seen.sent_at), len(seen.attempts)
    deadline = time.monotonic() + PATIENCE
    while True:
        delivered = {kind: sum(n >= first_message for n in seen.arrived_at[kind]) for kind in KINDS}
        granted = sum(attempt.took is not None for attempt in seen.attempts[first_attempt:])
        if min(delivered.values()) >= MESSAGES and granted >= CONNECTS:
            return
        assert time.monotonic() < deadline, f"while Kafka is slow: {delivered=}, {granted=}"
        await asyncio.sleep(0.1)


async def test_the_other_gateway_serves_while_kafka_is_slow(tmp_path):
    with stack_behind_relay(StackOptions(tmp_path, default_partitions=1)) as (stack, relay):
        clients = Clients(stack.mqtt[0])
        async with clients.connected():
            relay.round_trip = ROUND_TRIP
            try:
                async with clients.active():
                    restarts = stack.terminate("gw2")
                    await asyncio.to_thread(
                        stack.supervisor.wait_for_restart, "gw2", restarts, LISTENING, PATIENCE
                    )
                    await served_from_now_on(clients.seen)
            finally:
                relay.round_trip = 0.0
            await clients.settle(PATIENCE)
            await asyncio.to_thread(stack.wait_ready, "gw2", PATIENCE)
        restarted = {name: count for name in stack.supervisor.names if (count := stack.restarts(name))}

    seen = clients.seen
    assert (seen.unacknowledged, seen.missing) == (0, 0)
    assert (seen.dropped, seen.wills) == (0, 0)
    assert restarted == {"gw2": 1}
