"""The installed demo on a Kafka whose round trip rises to 1 s for half of the replay."""

import threading

import pytest

from admin.demo.readings import first_readings
from admin.demo.replay import deliveries_of
from bench.relay import KafkaRelay
from tests.packaging.installation import Installation

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

ROUND_TRIP = 1.0
MESSAGES, RATE = 12_000, 200
"""A minute at the demo's default rate."""


def test_every_reading_is_delivered(kafka, tmp_path):
    installed = Installation(tmp_path)
    installed.install_wheel("demo")
    options = [f"--messages={MESSAGES}", f"--rate={RATE}"]

    with (
        KafkaRelay(kafka.bootstrap) as relay,
        installed.running("demo", f"--kafka={relay.bootstrap}", *options, TMPDIR=str(tmp_path)) as demo,
    ):
        # From two to seven tenths of the readings, in which the roaming device moves and a gateway is killed.
        assert any("The roaming device goes offline" in line for line in demo.stdout)
        relay.round_trip = ROUND_TRIP
        recovery = threading.Timer(MESSAGES / RATE / 2, setattr, (relay, "round_trip", 0.0))
        recovery.start()
        try:
            report = demo.stdout.read()
        finally:
            recovery.cancel()
        assert demo.wait() == 0, report

    assert f"{deliveries_of(first_readings(MESSAGES), roamers=2):,}" in report
