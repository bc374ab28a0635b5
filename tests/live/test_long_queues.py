"""I31: with default settings, a queue that is longer than the store's cache loses nothing."""

import asyncio

import pytest

from sluicemq.stores import Limits
from tests.live.device import subscribe_and_leave
from tests.live.failures.test_share_backlogs import publish_at_once
from tests.live.peers import V3_1_1

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240, func_only=True)]

COUNT = Limits().cached + 500


@pytest.mark.also_real
async def test_an_offline_device_and_an_offline_group_miss_nothing(connect, gw1, gw2, topic, unique):
    device, member, group = unique("device"), unique("member"), f"$share/workers/{topic}"
    await subscribe_and_leave(gw1, device, topic, 1)
    await subscribe_and_leave(gw1, member, group, 1)
    await publish_at_once(await connect(gw2), ((topic, b"%d" % number) for number in range(COUNT)))
    await asyncio.sleep(12)  # The sink trims both queues.

    for client_id in device, member:
        client = await connect(gw2, V3_1_1, client_id, clean_start=False)
        assert list(map(int, await client.payloads(COUNT))) == list(range(COUNT))
