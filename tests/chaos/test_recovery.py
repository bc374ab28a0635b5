"""Only the time in which Kafka accepted no writes is deducted from a delivery's delay."""

import pytest

from tests.chaos.recovery import Delivery, Recovery, measure_recovery

PROBES = [(9.0, 9.25), (10.0, 20.0), (21.0, 21.25), (50.0, 53.0)]


@pytest.mark.parametrize(
    ("sent", "acknowledged", "delivered", "lag"),
    [(9.5, 9.75, 23, 3), (12, 20, 27, 7), (30, 30.5, 31, 0.5), (12, 20, 54, 34)],
    ids=["just before a stall", "during a stall", "without a stall", "a later stall is no excuse"],
)
def test_lag(sent, acknowledged, delivered, lag):
    deliveries = [Delivery("slow", sent, acknowledged, delivered), Delivery("of the next fault", 70, 70, 170)]
    assert measure_recovery(PROBES, deliveries, 0, 60) == Recovery(10, delivered - sent, lag, "slow")
