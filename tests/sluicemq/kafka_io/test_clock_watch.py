"""Which time a process uses, given its machine's clock and the brokers'."""

from types import SimpleNamespace

import pytest

from sluicemq.contracts import wall_clock
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import ClockConflictError
from sluicemq.kafka_io import clock_watch
from sluicemq.kafka_io.broker_clocks import Reading
from sluicemq.kafka_io.clock_watch import ClockWatch

YEAR = 365 * 86_400
TRUE_MS = 1_800_000_000_000


@pytest.fixture
def clocks(monkeypatch):
    """Seconds by which each clock is ahead. A broker with None does not answer; the others take `delay` to."""
    clocks = SimpleNamespace(machine=0, brokers=(), delay=0)

    class Brokers:
        count = property(lambda _: len(clocks.brokers))

        def read(self, _):
            return [
                Reading(broker, TRUE_MS + 1_000 * (ahead - clocks.delay), TRUE_MS + 1_000 * ahead)
                for broker, ahead in enumerate(clocks.brokers)
                if ahead is not None
            ]

    monkeypatch.setattr(clock_watch, "BrokerClocks", lambda *_: Brokers())
    monkeypatch.setattr(wall_clock, "_booted_at", None)
    monkeypatch.setattr(wall_clock, "uptime_ms", lambda: 0)
    monkeypatch.setattr(wall_clock, "machine_ms", lambda: TRUE_MS + 1_000 * clocks.machine)
    return clocks


def started():
    watch = ClockWatch("", KafkaTopics())
    watch.check()
    return watch


def outcome(watch):
    """The seconds by which the time in use is ahead, and the clocks that are reported."""
    failure = watch.failure()
    assert failure is None or failure.is_degraded
    names = [name for name in ("machine", "broker 0", "broker 1") if failure and name in failure.reason]
    return (wall_clock.epoch_ms() - TRUE_MS) / 1_000, names


@pytest.mark.parametrize(
    ("machine", "brokers", "expected"),
    [
        pytest.param(3, (0, 0, 0), (0, []), id="within the tolerance"),
        pytest.param(YEAR, (0, 0, 0), (0, ["machine"]), id="ahead"),
        pytest.param(-YEAR, (0, None, 0), (0, ["machine"]), id="behind, with a broker down"),
        pytest.param(0, (YEAR, 0, 0), (0, ["broker 0"]), id="a wrong broker"),
        pytest.param(0, (YEAR, 0, None), (0, ["broker 0"]), id="a wrong broker of two"),
        pytest.param(YEAR, (YEAR, 0, 0), (0, ["machine", "broker 0"]), id="on the wrong broker's machine"),
        pytest.param(0, (60,), (0, ["broker 0"]), id="a small conflict"),
        pytest.param(0, (None,), (0, []), id="no answer"),
    ],
)
def test_at_the_start(clocks, machine, brokers, expected):
    clocks.machine, clocks.brokers = machine, brokers
    assert outcome(started()) == expected


@pytest.mark.parametrize("brokers", [(YEAR,), (-YEAR,), (YEAR, None, None)])
def test_a_large_conflict_that_nobody_decides_prevents_the_start(clocks, brokers):
    clocks.brokers = brokers
    with pytest.raises(ClockConflictError, match="NTP"):
        started()


def test_a_slow_answer_is_no_difference(clocks):
    clocks.brokers, clocks.delay = (0, 0, 0), 20
    assert outcome(started()) == (0, [])


@pytest.mark.parametrize(
    ("machine", "brokers", "expected"),
    [
        pytest.param(YEAR, (0,), (0, ["machine"]), id="of the machine"),
        pytest.param(-YEAR, (None,), (0, ["machine"]), id="while Kafka is down"),
        pytest.param(0, (YEAR,), (0, ["broker 0"]), id="of the only broker"),
        pytest.param(YEAR, (YEAR, None, None), (0, ["machine", "broker 0"]), id="of a shared machine"),
        pytest.param(YEAR, (YEAR,), (YEAR, []), id="of all, as after a suspension"),
        pytest.param(3, (3, 3, 3), (3, []), id="a small one of all"),
    ],
)
def test_a_step(clocks, machine, brokers, expected):
    clocks.brokers = (0,) * len(brokers)
    watch = started()
    clocks.machine, clocks.brokers = machine, brokers
    assert wall_clock.epoch_ms() == TRUE_MS
    watch._compare()
    assert outcome(watch) == expected
    clocks.machine, clocks.brokers = 0, (0,) * len(brokers)
    watch._compare()
    assert outcome(watch) == (0, [])
