"""Every counter is a metric, once."""

from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.counted import families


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
