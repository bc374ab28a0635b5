"""The forecast and its warning, against a simulated disk."""

import pytest

from admin.cluster.disk import disk_problem, outlook, space
from routing.supervision.disk_forecast import DiskForecast
from sluicemq.kafka_io.admin.inspection import LogDirectory

HOUR, DAY, GB = 3_600, 86_400, 10**9
RATE = 250_000


def hourly_states(total, days):
    """Until the disk is full, or for a month. One topic is kept for `days`, and one for four hours."""
    kept = {"all": days * DAY, "downlink": 4 * HOUR}
    settings = {name: {"retention.ms": 1_000 * size, "segment.ms": 250 * size} for name, size in kept.items()}
    forecast = DiskForecast(LogDirectory(1, "", total, total, {(name, 0): 0 for name in kept}), 0)
    for now in range(600, 30 * DAY, 600):
        sizes = {(name, 0): RATE * min(now, size + now % (size // 4)) for name, size in kept.items()}
        if (free := total - sum(sizes.values())) <= 0:
            return
        forecast.add(LogDirectory(1, "", free, total, sizes), now)
        if now % HOUR == 0:
            yield forecast.state(settings, {})


@pytest.mark.parametrize("total", [50 * GB, 150 * GB])
def test_it_warns_days_ahead_and_has_the_time_right(total):
    states = list(hourly_states(total, days=7))
    for hours_left, state in enumerate(reversed(states)):
        assert state.full_in_s == pytest.approx(hours_left * HOUR, abs=2 * HOUR)
    assert disk_problem(states[0]) is None
    assert all("largest topics are all (" in disk_problem(state) for state in states[7:])


def test_it_never_warns_while_retention_keeps_up():
    assert {(state.full_in_s, disk_problem(state)) for state in hourly_states(50 * GB, days=1)} == {
        (None, None)
    }


@pytest.mark.parametrize(
    ("free", "config", "full_in"),
    [
        (GB, {"retention.ms": "-1"}, 1_000),
        (GB, {"retention.bytes": "100000000", "segment.bytes": "100000000"}, None),
        (GB, {"cleanup.policy": "compact"}, None),
        (GB, {"remote.storage.enable": "true", "local.retention.ms": "60000", "segment.ms": "60000"}, None),
        (GB, {"remote.storage.enable": "true", "local.retention.ms": "-2", "segment.ms": "60000"}, 1_000),
        (GB, {"remote.storage.enable": "false", "local.retention.ms": "60000", "segment.ms": "60000"}, 1_000),
        (None, {}, None),
    ],
)
def test_other_limits_and_a_kafka_that_does_not_report_its_space(free, config, full_in):
    forecast = DiskForecast(LogDirectory(1, "", free, free, {("t", 0): 0}), 0)
    forecast.add(LogDirectory(1, "", free, free, {("t", 0): 60_000_000}), 60)
    state = forecast.state({}, config)
    assert state.full_in_s == full_in
    assert ("free" in space(state)) == bool(free)
    assert bool(disk_problem(state)) == ("full" in outlook(state)) == bool(full_in)
