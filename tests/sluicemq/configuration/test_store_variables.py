"""`SLUICEMQ_STORE` names the session store for every component."""

import json
from unittest.mock import MagicMock, Mock

import pytest

from admin.errors import AdminError
from sinks import job
from sluicemq.configuration.unknown_names import unknown_names
from tests.admin.cli.identity_command import Command

URL = "redis://:hush@127.0.0.1:1"
KAFKA = "--kafka 127.0.0.1:1"
COMMANDS = {
    f"gateway --node gw1 {KAFKA}": ("admin.cli.gateway.run", lambda config: config.store),
    f"coordinator --node c1 {KAFKA}": ("admin.cli.coordinator.run", lambda config: config.store),
    f"admin {KAFKA}": ("admin.cli.administration._open_clients", lambda _kafka, _prefix, store: store),
    "up": ("admin.cli.up.embedded_stack", lambda options, _report: options.store),
}


@pytest.fixture
def sluicemq(tmp_path, monkeypatch, capsys):
    for name in ("gateway", "coordinator", "administration"):
        monkeypatch.setattr(f"admin.cli.{name}.configure_logs", Mock())
    monkeypatch.setattr("admin.cli.administration.cluster_connection", Mock())
    monkeypatch.setattr("sluicemq.kafka_io.clock_watch.ClockWatch", MagicMock())
    monkeypatch.setattr("admin.cli.administration.exiting_on_other_version", MagicMock())
    monkeypatch.setattr("admin.cli.up.STOP_SIGNALS", ())
    return Command(tmp_path, monkeypatch, capsys)


@pytest.mark.integration
def test_the_variable_overrides_the_file(sluicemq, monkeypatch, toml):
    monkeypatch.setenv("SLUICEMQ_CONFIG", str(toml('store = "redis://file"')))
    monkeypatch.setenv("SLUICEMQ_STORE", URL)
    for line, (target, store_of) in COMMANDS.items():
        started = Mock(side_effect=AdminError("recorded"))
        monkeypatch.setattr(target, started)
        sluicemq.fails(line, status=1)
        assert store_of(*started.call_args.args) == URL, line
    assert job.parse_arguments(KAFKA.split()).store.url == URL
    rows = json.loads(sluicemq.works("config show --json").out)
    assert {row["value"] for row in rows if row["key"] == "store"} == {"redis://:***@127.0.0.1:1"}


@pytest.mark.integration
def test_every_command_understands_none(sluicemq, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_STORE", "none")
    for line, (target, store_of) in COMMANDS.items():
        started = Mock(side_effect=AdminError("recorded"))
        monkeypatch.setattr(target, started)
        sluicemq.fails(line, status=1)
        assert store_of(*started.call_args.args) is None, line
    assert not started.call_args.args[0].persistence


@pytest.mark.parametrize("command", ["gateway", "coordinator"])
def test_a_node_with_sessions_needs_a_store_or_the_word_none(sluicemq, monkeypatch, command):
    monkeypatch.setattr(f"admin.cli.{command}.run", Mock())
    monkeypatch.setenv("SLUICEMQ_STORE", "")
    assert "set SLUICEMQ_STORE" in sluicemq.fails(f"{command} --node n {KAFKA}", status=2)


@pytest.mark.parametrize("name", ["SLUICEMQ_PERSISTENCE_STORE", "SLUICEMQ_SESSION_STORE"])
def test_a_longer_name_is_not_ignored_silently(monkeypatch, name):
    monkeypatch.setenv(name, URL)
    assert f"Unknown setting {name} in the environment: did you mean SLUICEMQ_STORE?" in map(
        str, unknown_names({})
    )
