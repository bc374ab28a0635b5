"""Every counter is a metric, once."""

from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.counted import COUNTED, families


def test_each_counter_is_in_exactly_one_metric() -> None:
    used = [
        field
        for counted in COUNTED
        for field in ([counted.counters] if isinstance(counted.counters, str) else counted.counters.values())
    ]
    assert sorted(used) == sorted(Counters().as_dict())


def test_metrics_report_the_counter_values() -> None:
    numbers = {name: number for number, name in enumerate(Counters().as_dict(), 1)}
    samples = {
        (sample.name, *sample.labels.values()): sample.value
        for family in families(Counters(**numbers))
        for sample in family.samples
    }
    assert samples["sluicemq_gateway_publishes_total",] == numbers["publishes"]
    assert samples["sluicemq_gateway_deliveries_dropped_total", "slow"] == numbers["dropped_slow"]
    assert sorted(samples.values()) == sorted(numbers.values())
