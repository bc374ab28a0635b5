"""`SLUICEMQ_STORE` and `SLUICEMQ_PERSISTENCE_STORE` are one setting, for every component."""

import json
from contextlib import suppress
from unittest.mock import MagicMock, Mock

import pytest

from admin.errors import AdminError
from sinks import job
from tests.admin.cli.identity_command import Command

VARIABLES = ("SLUICEMQ_STORE", "SLUICEMQ_PERSISTENCE_STORE")
URL = "redis://:hush@127.0.0.1:1"
KAFKA = "--kafka 127.0.0.1:1"
COMMANDS = {
    f"gateway --node gw1 {KAFKA}": ("admin.node.server.run", lambda config: config.persistence_store),
    f"coordinator --node c1 {KAFKA}": ("admin.node.server.run", lambda config: config.persistence_store),
    f"admin {KAFKA}": ("admin.cli.administration._open_clients", lambda _kafka, _prefix, store: store),
    "up": ("admin.cli.up.embedded_stack", lambda options, _report: options.store),
}


@pytest.fixture
def sluicemq(tmp_path, monkeypatch, capsys):
    for name in ("sluicemq.telemetry.logs", "admin.cli.administration"):
        monkeypatch.setattr(f"{name}.configure_logs", Mock())
    monkeypatch.setattr("admin.cli.administration.checked_connection", Mock())
    monkeypatch.setattr("sluicemq.kafka_io.clock_watch.ClockWatch", MagicMock())
    monkeypatch.setattr("admin.cli.up.STOP_SIGNALS", ())
    return Command(tmp_path, monkeypatch, capsys)


@pytest.mark.integration
@pytest.mark.parametrize("values", [(URL, None), (None, URL), (URL, ""), ("", URL), (URL, URL)])
def test_either_variable_overrides_the_file(sluicemq, monkeypatch, toml, values):
    monkeypatch.setenv("SLUICEMQ_CONFIG", str(toml('store = "redis://file"')))
    for name, value in zip(VARIABLES, values, strict=True):
        if value is not None:
            monkeypatch.setenv(name, value)
    for line, (target, store_of) in COMMANDS.items():
        started = Mock(side_effect=AdminError("recorded"))
        monkeypatch.setattr(target, started)
        sluicemq.fails(line, status=1)
        assert store_of(*started.call_args.args) == URL, line
    assert job.parse_arguments(KAFKA.split()).store.url == URL
    rows = json.loads(sluicemq.works("config show --json").out)
    assert {row["value"] for row in rows if row["key"] == "store"} == {"redis://:***@127.0.0.1:1"}


def test_different_values_are_an_error(sluicemq, monkeypatch, capsys):
    for number, name in enumerate(VARIABLES):
        monkeypatch.setenv(name, f"{URL}/{number}")
    for target, _ in COMMANDS.values():
        monkeypatch.setattr(target, Mock(side_effect=AdminError("started")))
    errors = [sluicemq.fails(line, status=2) for line in (*COMMANDS, "config show")]
    with suppress(SystemExit):
        job.parse_arguments(KAFKA.split())
    for error in (*errors, capsys.readouterr().err):
        assert all(name in error for name in VARIABLES)
        assert "hush" not in error
