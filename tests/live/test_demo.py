"""The demo's replay passes its checks on a real stack, and those checks can fail."""

import pytest

from admin.demo.readings import first_readings
from admin.demo.replay import RoamingScript, replay
from admin.demo.roaming import Stage
from admin.stack.gateway import MqttAddress

pytestmark = pytest.mark.integration


@pytest.mark.mqtt(v3="7.1.2-1")
@pytest.mark.also_real
async def test_replay_passes_its_checks(gw1: MqttAddress, gw2: MqttAddress) -> None:
    told: list[tuple[int, int, int]] = []
    outcome = await replay(first_readings(1_000), 500, gw1, gw2, lambda *numbers: told.append(numbers))
    assert outcome.holds
    assert len(outcome.verdicts) == 9
    assert (
        outcome.deliveries
        == sum(verdict.expected for verdict in outcome.verdicts)
        == 3 * (500 + 1_000 + 1_000)
    )
    assert told[-1] == (1_000, 1_000, outcome.deliveries)


async def test_roaming_clients_receive_every_message(gw1: MqttAddress, gw2: MqttAddress) -> None:
    told: list[str] = []
    stages = [Stage(200, None, "offline"), Stage(500, gw2, "elsewhere"), Stage(700, gw1, "back")]
    elsewhere = [Stage(300, None, "stopped"), Stage(800, gw2, "resumed")]
    scripts = [
        RoamingScript("roamer", gw1, stages, told.append),
        RoamingScript("application", gw1, elsewhere, told.append),
    ]
    outcome = await replay(first_readings(1_000), 500, gw1, gw2, scripts=scripts)
    assert outcome.holds
    # The two travel independently.
    for story in (["offline", "elsewhere", "back"], ["stopped", "resumed"]):
        assert [step for step in told if step in story] == story
    travelled = [(verdict.note, verdict.delivered) for verdict in outcome.verdicts[-2:]]
    assert travelled == [("(roamer)", 1_000), ("(application)", 1_000)]
