"""A small fleet's phases on Mosquitto."""

import pytest
import uvloop

from bench.brokers import MOSQUITTO, is_installed
from bench.fleet import phases
from bench.fleet.brokers import MosquittoBroker
from bench.fleet.options import VARIANTS
from bench.fleet.phases import Schedule, run_phases

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not is_installed(MOSQUITTO), reason="Mosquitto is not installed"),
]


def run(folder, variant, schedule, on_line=print):
    broker = MosquittoBroker(folder, VARIANTS[variant], schedule.client_ids)
    broker.start()
    try:
        return uvloop.run(run_phases(broker, schedule, on_line))
    finally:
        broker.stop()


@pytest.mark.parametrize("variant", ["plain", "tls"])
def test_all_devices_get_in_and_get_their_messages(tmp_path, monkeypatch, variant):
    monkeypatch.setattr(phases, "_SINK_SECONDS", 0)
    outcome = run(tmp_path, variant, Schedule(20, ["broadcasts", "queued-image", "kill"], 30, pace=200))
    found = {name: (phase.missing, phase.attempts.begun) for name, phase in outcome.phases.items()}
    assert found == {"arrival": (0, 20), "broadcasts": (0, 0), "queued-image": (0, 20)}
    assert (outcome.lost_readings, outcome.lost_commands, outcome.wrong_statuses) == (0, 0, 0)


def test_missing_devices_end_the_run_at_the_limit(tmp_path):
    outcome = run(tmp_path, "plain", Schedule(100, ["commands"], limit=0.5, pace=1))
    assert list(outcome.phases) == ["arrival"]
    assert outcome.phases["arrival"].missing > 50
    assert outcome.completed("arrival") is None
