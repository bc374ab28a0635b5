"""A persistent session's copy of a topic that it already receives waits for the router."""

import pytest

from edge.gateway.matching.local import Subscription
from tests.edge.gateway.subscriptions.retained.harness import Setting


@pytest.fixture
async def here():
    """Of the values 0, 1 and 2 on `t/0`, `t/1` and `t/2`, the router has passed only the first."""
    here = Setting(3)
    here.client.is_persistent, here.coordinator.router.end = True, 1
    return here


async def queued(here):
    for _ in range(3):
        here.coordinator.appender.acknowledge()
        await here.run()
    return sorted(map(int, here.coordinator.appender.values))


@pytest.mark.parametrize(
    ("held", "filter", "at_once", "later"),
    [
        (["t/1"], "t/1", [], [1]),
        (["t/0"], "t/0", [0], []),
        (["t/#"], "t/1", [], [1]),
        (["t/1"], "t/+", [0, 2], [1]),
        (["u/#", "$share/g/t/#"], "t/+", [0, 1, 2], []),
        ([f"t/{number}" for number in range(200)], "+/1", [], [1]),
    ],
)
async def test_only_a_copy_that_could_overtake_waits(here, held, filter, at_once, later):
    for copy in held:
        here.local.add(here.client, copy, Subscription(1))
    await here.begin(filter, floors=(2,))
    assert (await queued(here), here.acknowledged) == (at_once, [] if later else ["it"])
    here.coordinator.router.catch_up()
    assert (await queued(here), here.acknowledged) == (sorted(at_once + later), ["it"])


async def test_so_does_a_value_from_after_the_start_of_a_new_subscription(here):
    await here.begin("t/2", floors=(1,))
    assert (await queued(here), here.acknowledged) == ([], [])
    here.coordinator.router.catch_up()
    assert (await queued(here), here.acknowledged) == ([2], ["it"])
