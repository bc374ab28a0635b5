"""How a soak ends, with Mosquitto in place of the stack."""

import os
import signal
from contextlib import contextmanager
from pathlib import Path

import pytest
from rich.console import Console

from bench.benches import soak
from bench.brokers import mosquitto
from bench.environment import Environment
from bench.soak.samples import append_sample, read_samples
from bench.up import Up

pytestmark = pytest.mark.integration


@pytest.fixture
def environment(tmp_path, monkeypatch):
    @contextmanager
    def running_up(data, *_, **__):
        with mosquitto(tmp_path) as broker:
            if broker is None:
                pytest.skip("Mosquitto is not installed")
            log = data.with_suffix(".err")
            log.write_text("Kafka is up\nsink ended (signal 9); restart 1 in 0.5 s\n")
            ready = {"mqtt": [{"host": broker.host, "port": broker.ports[0]}], "metrics": {"router": ""}}
            yield Up(ready | {"kafka": "", "store": "", "data": data}, 0.0, broker.pid, log)

    monkeypatch.setattr(soak, "running_up", running_up)
    monkeypatch.setattr(soak, "router_metrics", lambda _url: {"generation": 1.0})
    monkeypatch.setattr(soak, "shorten_expirations", lambda *_: None)
    monkeypatch.setattr(soak, "_STREAMS", soak.STREAMS)  # Mosquitto has no webhook
    monkeypatch.setattr(soak, "_SAMPLE_SECONDS", 0.01)
    return Environment(Console(quiet=True), folder=tmp_path, out=tmp_path / "out")


def run_until_third_sample(environment, monkeypatch, then):
    def append(file, sample):
        append_sample(file, sample)
        if len(read_samples(file)) == 3:
            then()

    monkeypatch.setattr(soak, "append_sample", append)
    result = soak.measure_soak(environment)
    figures = {figure.name: figure for figure in result.figures}
    return result, figures, read_samples(Path(result.details["samples"]))


def test_a_late_exception_keeps_the_samples_and_their_verdict(environment, monkeypatch):
    result, figures, samples = run_until_third_sample(environment, monkeypatch, lambda: 1 / 0)
    assert "unfinished" in result.title
    assert [bool(sample.usage) for sample in samples] == [True] * 3
    assert (figures["restarts"].value, figures["restarts"].note) == (1, "sink")


def test_failed_samples_do_not_end_the_run_and_sigterm_drains_it(environment, monkeypatch):
    monkeypatch.setattr(soak, "process_usage", lambda _pid: 1 / 0)
    _, figures, samples = run_until_third_sample(
        environment, monkeypatch, lambda: os.kill(os.getpid(), signal.SIGTERM)
    )
    assert (figures["lost"].value, figures["duplicated"].value) == (0, 0)
    assert figures["incomplete samples"].value == len(samples) - 1
