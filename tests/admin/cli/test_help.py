"""Help fits a terminal, and errors name the flag to give."""

import socket

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from admin.cli.main import app
from admin.stack.kafka import KafkaBroker


def pages(group, *words):
    yield words, group
    for name, subcommand in getattr(group, "commands", {}).items():
        yield from pages(subcommand, *words, name)


def shown(*words):
    result = CliRunner().invoke(app, [*words, "-h"], terminal_width=80)
    assert result.exit_code == 0, result.output
    return result.output


def test_every_page_has_its_whole_flags_within_80_columns():
    for words, page in pages(get_command(app)):
        text = shown(*words)
        assert [line for line in text.splitlines() if len(line) > 80] == []
        flags = {
            flag for each in page.params if not each.hidden for flag in each.opts if flag.startswith("--")
        }
        assert flags <= set(text.replace(",", " ").split()), words


@pytest.mark.parametrize(
    ("words", "heading", "entry"),
    [
        ([], "Observe", "status"),
        (["up"], "History", "--message-store-topic-filter"),
        (["up"], "Sizing", "--kafka-heap"),
    ],
)
def test_entries_are_grouped_by_task(words, heading, entry):
    assert f"\n  {entry} " in shown(*words).partition(f"\n{heading}:")[2].partition("\n\n")[0]


@pytest.mark.integration
@pytest.mark.parametrize("flag", ["--port", "--ws-port", "--kafka-port", "--admin-port"])
def test_a_port_in_use_names_its_flag(sluicemq, flag, tmp_path, monkeypatch):
    monkeypatch.setattr("signal.signal", lambda *_: None)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        flags = ["--port=0", "--ws-port=0", f"{flag}={taken.getsockname()[1]}"]
        result = sluicemq.without_database()(f"up --data={tmp_path}", *flags)
    assert (result.status, f"give another {flag}." in result.err) == (2, True)


@pytest.mark.integration
def test_a_missing_address_names_that_of_the_stack_in_this_folder(sluicemq, tmp_path, monkeypatch):
    def errors():
        status, add = sluicemq("status"), sluicemq("users add ann")
        assert status.status == add.status == 2
        return status.err + add.err

    sluicemq.without_database()
    monkeypatch.chdir(tmp_path)
    assert "./data" not in errors()
    KafkaBroker(tmp_path / "data" / "kafka", 4321, 4322).prepare()
    (tmp_path / "data" / "identity.db").touch()
    text = errors()
    assert "add: --kafka 127.0.0.1:4321\n" in text
    assert f"add: --database sqlite:///{tmp_path}/data/identity.db\n" in text


@pytest.mark.parametrize("port", ["PORT", "", "70000"])
def test_an_invalid_kafka_port_is_rejected_at_once(sluicemq, port):
    assert "has no valid port" in sluicemq.fails(f"status --kafka 127.0.0.1:{port}", status=2)
