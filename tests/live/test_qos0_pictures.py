"""With the default limits, a subscriber that pauses loses no QoS 0 message."""

import pytest

from tests.live.device import Device
from tests.live.raw import raw_connection
from tests.live.test_pausing_readers import PICTURE, stop_reading

pytestmark = pytest.mark.integration


@pytest.mark.also_real
async def test_pictures_and_states_arrive_after_a_pause(connect, gw1, gw2, topic):
    publisher, watcher = await connect(gw1), await connect(gw2)
    await watcher.subscribe(topic, qos=0)
    payloads = [payload for number in range(40) for payload in (PICTURE, b"%03d" % number)]
    async with raw_connection(gw2, 4) as pausing:
        await stop_reading(pausing, topic)
        for payload in payloads:
            await publisher.publish(topic, payload)
        await watcher.take(len(payloads))
        pausing.writer.transport.resume_reading()
        assert [(await Device(pausing).next()).payload for _ in payloads] == payloads
