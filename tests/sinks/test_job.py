"""The job as a process: the command line, and kill -9 in the middle of the log."""

import signal
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from admin.kafka_topics import topic_administration
from sinks.job import parse_arguments
from sinks.persisted.store import StoreSettings
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores import Limits
from tests.job_process import kill_jvm
from tests.sinks.log import Log
from tests.sinks.process import sink_process, wait_until_started
from tests.sinks.running import stored, wait_for_end


@contextmanager
def job(log: Log, settings: StoreSettings, place: Path) -> Iterator[subprocess.Popen[str]]:
    """Run the session sink's job."""
    with topic_administration(KafkaConnection(log.bootstrap)) as administration:
        administration.create([topic for topic in log.topics.shared(1, 1) if topic.name == log.topics.states])
    SettingsLog(log.bootstrap, log.topics).write_version()
    arguments = ["--kafka", log.bootstrap, "--topic-prefix", log.topics.prefix, "--interval-ms", "50"]
    with sink_process("sinks.job", arguments, place, {"SLUICEMQ_STORE": settings.url}) as process:
        yield process


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_kill_causes_no_loss_or_duplicates(log: Log, tmp_path: Path) -> None:
    settings = StoreSettings(f"sqlite:///{tmp_path / 'store.db'}", log.topics.prefix)
    with job(log, settings, tmp_path) as process:
        wait_until_started(process)
        for number in range(600):
            offset = log.message(f"c{number % 3}")
            if number % 2:
                log.acked(f"c{number % 3}", offset)
            if number == 150:
                with closing(settings.open()) as store:
                    wait_for_end(log, store)
            if number == 300:
                kill_jvm(process)
    with job(log, settings, tmp_path) as process, closing(settings.open()) as store:
        wait_until_started(process)
        wait_for_end(log, store)
        assert stored(log, store) == log.queued()
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0


def test_arguments(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SLUICEMQ_STORE", "redis://there")
    found = parse_arguments(
        ["--kafka", "k:1", "--topic-prefix", "mine", "--limit", "5", "--ttl-seconds", "60"]
    )
    assert found.store == StoreSettings("redis://there", "mine", Limits(5, 60))
    assert found.trigger == "microbatch"


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["--store", "redis://s"], "--kafka"),
        (["--kafka", "k:1"], "no store configured: pass --store or set SLUICEMQ_STORE"),
        (["--kafka", "k:1", "--store", "redis://s", "--limit", "0"], "--limit must be at least 1"),
        (["--kafka", "k:1", "--store", "redis://s", "--interval-ms", "0"], "--interval-ms"),
        (["--kafka", "k:1", "--store", "redis://s", "--topic-prefix", "a b"], "prefix"),
        (["--kafka", "k:1", "--store", "redis://s", "--trigger", "realtime"], "available-now"),
    ],
)
def test_invalid_arguments_are_rejected(
    arguments: list[str], sentence: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SLUICEMQ_STORE", raising=False)
    with pytest.raises(SystemExit):
        parse_arguments(arguments)
    assert sentence in capsys.readouterr().err
