"""What a fleet's arrival costs, and how far a node runs ahead of its coordinator."""

import asyncio

from edge.gateway.subscriptions.crowds import Crowds
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.link.subscriptions import CrowdChecked
from tests.edge.gateway.subscriptions.harness import idle

FLEET, DEVICE_BYTES = 15_000, 60


class Link:
    def __init__(self):
        self.answers = []

    def ask(self, _query, answered):
        self.answers.append(answered)


def test_a_fleet_with_distinct_filters_neither_waits_nor_asks_and_is_forgotten():
    link = Link()
    crowds = Crowds(link)
    for number in range(FLEET):
        assert crowds.lacking_room([f"devices/{number}"]) is None
        crowds.add(f"devices/{number}", DEVICE_BYTES)(Result())
    assert not link.answers
    assert len(crowds._crowds) < FLEET * 2 / 3


async def test_a_fleet_with_one_filter_is_admitted_in_portions_of_one_credit():
    link, admitted, portions = Link(), [], []
    crowds = Crowds(link)

    async def subscribe(number):
        await crowds.wait(["all"], lambda: False)
        asyncio.get_running_loop().call_soon(crowds.add("all", DEVICE_BYTES), Result())
        admitted.append(number)

    fleet = asyncio.gather(*map(subscribe, range(2_000)))
    await idle()
    while not fleet.done():
        portions.append(len(admitted) - sum(portions))
        [answered], link.answers = link.answers, []
        answered(CrowdChecked(is_full=False))
        await idle()
    assert 300 < max(portions) < 350
    assert len(portions) < 15
