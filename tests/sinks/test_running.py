"""Sinks in one process fail independently, unless the JVM exits."""

import threading
from collections.abc import Callable
from unittest.mock import MagicMock

import pytest
from py4j.protocol import Py4JNetworkError  # type: ignore[import-untyped]

from sinks import running
from sinks.errors import SinkFailedError
from sinks.progress import Progress
from sinks.running import STARTED, Sink, Source, run_sinks
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.telemetry.settings import TelemetrySettings

QUIET = TelemetrySettings()
SOURCE = Source(None, KafkaTopics(), "t", "microbatch")


class Supervised:
    """A fake supervisor: each run raises the next error, and the last one runs until stopped."""

    def __init__(self, errors: list[Exception], started: Callable[[], None], ends: bool) -> None:
        self.runs = 0
        self.progress = Progress()
        self._errors = iter(errors)
        self._started = started
        self._stopping = threading.Event()
        self._ends = ends

    def run(self) -> None:
        self.runs += 1
        if error := next(self._errors, None):
            raise error
        self._started()
        if not self._ends:
            assert self._stopping.wait(60)

    def stop(self) -> None:
        self._stopping.set()

    def stops_within(self, seconds: float) -> bool:
        return self._stopping.wait(seconds)


@pytest.fixture(autouse=True)
def spark(monkeypatch: pytest.MonkeyPatch) -> MagicMock:
    """Replace Spark and Kafka with mocks, and leave the signal handlers unchanged."""
    session = MagicMock()
    monkeypatch.setattr(running, "SparkSession", session)
    monkeypatch.setattr("sinks.running.signal.signal", lambda *_: None)
    for name in ("forwarding_sigterm", "check_cluster", "StatusReporter"):
        monkeypatch.setattr(running, name, MagicMock())
    return session


def sink(*errors: Exception, ends: bool = True) -> tuple[Sink, list[Supervised]]:
    made: list[Supervised] = []

    def supervised(_spark: object, started: Callable[[], None]) -> Supervised:
        made.append(Supervised(list(errors), started, ends))
        return made[0]

    return Sink(f"sink {id(made)}", {}, supervised, 0, SOURCE), made  # type: ignore[arg-type]


def test_a_failed_sink_is_retried(capsys: pytest.CaptureFixture[str]) -> None:
    (failing, _), (healthy, _) = sink(SinkFailedError("no room left")), sink()
    assert run_sinks("both", [failing, healthy], QUIET, retry_seconds=0) == 0
    said = capsys.readouterr()
    assert said.out == f"{STARTED}\n"  # once, when both have started
    assert said.err == "The sink has stopped: no room left\n"


def test_a_failed_sink_does_not_stop_the_other(capsys: pytest.CaptureFixture[str]) -> None:
    (failing, _), (healthy, made) = sink(SinkFailedError("no room left")), sink()
    assert run_sinks("both", [failing, healthy], QUIET, retry_seconds=None) == 1
    assert [each.runs for each in made] == [1]
    assert STARTED not in capsys.readouterr().out


def test_the_process_exits_when_all_sinks_have_failed():
    sinks = [sink(SinkFailedError("no pandas"))[0] for _ in range(2)]
    assert run_sinks("both", sinks, QUIET, retry_seconds=30) == 1


def test_a_jvm_exit_stops_all_sinks(capsys: pytest.CaptureFixture[str], spark: MagicMock) -> None:
    (dying, _), (healthy, made) = sink(Py4JNetworkError("gone")), sink(ends=False)
    assert run_sinks("both", [dying, healthy], QUIET) == 1
    assert made[0].stops_within(0)
    assert "its Spark JVM is gone" in capsys.readouterr().err
    assert spark.builder.appName.called


def test_a_jvm_exit_interrupts_the_retry_delay() -> None:
    (failing, waiting), (dying, _) = sink(SinkFailedError("x"), ends=False), sink(Py4JNetworkError("gone"))
    assert run_sinks("both", [failing, dying], QUIET, retry_seconds=600) == 1
    assert waiting[0].runs <= 1
