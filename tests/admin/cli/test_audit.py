"""The audit trail of the command line."""

import getpass
import json
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest
import typer

from admin.cli.auditing import UNAUDITED, add_auditing
from admin.cli.main import app
from sluicemq.contracts import state_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import GatewayState
from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.changes import record_change
from sluicemq.identity.database import open_database
from sluicemq.identity.dump import dump_rows
from sluicemq.identity.shared_subscriptions import SharedSubscription, SharedSubscriptions
from sluicemq.identity.unauthorized import Unauthorized, UnauthorizedClients
from sluicemq.kafka_io.writing import Writer
from tests.admin.cluster.fakes import SINK

SECRET = "never-to-be-shown"
ON_THE_DATABASE = [
    ("users add", "ann --password-stdin", "Added the user ann as administrator"),
    ("users add", "bob --password-stdin", "Added the user bob"),
    ("users password", "ann --password-stdin", "Changed the password of the user ann"),
    ("users role", "ann viewer", "Changed the role of ann to viewer"),
    ("users remove", "ann", "Removed the user ann"),
    ("credentials add", "lamp --username lamp --password-stdin", "lamp"),
    ("credentials add-scram", "fan --username fan --password-stdin", "fan"),
    ("credentials add-x509", "door --common-name door", "door"),
    ("credentials password", "lamp --password-stdin", "password"),
    ("credentials disable", "lamp", "Disabled the credentials lamp"),
    ("credentials enable", "lamp", "Enabled the credentials lamp"),
    ("credentials limit", "lamp --connections 2", "limits of the credentials lamp"),
    ("credentials confine", "lamp --all-tenants", "lamp"),
    ("credentials import", "credentials.csv", "Imported"),
    ("credentials import-mosquitto", "passwd", "Imported"),
    ("credentials export", "--with-hashes", "Exported"),
    ("acl add", "lamp publish a/.*", "lamp"),
    ("acl remove", "lamp publish a/.*", "lamp"),
    ("acl everything", "lamp publish", "lamp"),
    ("acl nothing", "lamp publish", "lamp"),
    ("acl import", "rules.csv", "rules"),
    ("credentials remove", "lamp", "lamp"),
    ("blocked add", "pump --until 2001-01-01", "Blocked the client-id pump"),
    ("blocked import", "blocks.csv", "Stored 2 blocks"),
    ("blocked remove", "a", "Unblocked the client-id a"),
    ("blocked tidy", "", "Removed the expired blocks"),
    ("unauthorized remove", "a", "Removed a from"),
    ("unauthorized clear", "", "Cleared the list"),
]
"""A command, arguments with which it works in this order, and a part of its entry's summary."""
ON_KAFKA = [
    ("topics create", "--node gw1", "Created"),
    ("topics repair", "--topic-config msg.all:retention.ms=999999999", "Repaired 1 Kafka topic"),
    ("topics grow", "--partitions 5", "5 partitions"),
    ("cluster set", "application_clients app.*", "SLUICEMQ_APPLICATION_CLIENTS"),
    ("tenants limit", "acme --sessions 5", "acme"),
    ("tenants remove", "acme", "Removed the tenant acme"),
    ("share reconcile", "", "Created the Kafka topic"),
    ("share create", "a/+", "Stored the shared subscription a/+"),
    ("share remove", "a/+", "Deleted the Kafka topic"),
    ("trace", "--client c1 --for 1s", "Started the trace"),
    ("status", f"--forget-sink {SINK.name}", "Removed the sink"),
    ("nodes drain", "gw3 --cancel", "Ended the drain of gw3"),
    ("nodes remove", "gw1", "Removed the node gw1"),
    ("backup", "saved --router-timeout 0", "Saved a backup"),
]
ELSEWHERE = {"restore", "dead-letters resend", "cluster upgrade", "sessions hand-over"}
"""An alias, a command that the Kafka test runs on a second database, and those of the live and Kafka tests."""


def commands():
    root, found = typer.main.get_command(app), {}
    context = typer.Context(root)
    for name in root.list_commands(context):
        command = root.get_command(context, name)
        found |= {
            f"{name} {child}".strip(): subcommand
            for child, subcommand in getattr(command, "commands", {"": command}).items()
        }
    return found


@pytest.fixture
def database(sluicemq, monkeypatch):
    monkeypatch.chdir(sluicemq.folder)
    with closing(open_database(sluicemq.url)) as database:
        yield database


def walk(sluicemq, database, examples):
    trail, known = AuditTrail(database), commands()
    for action, arguments, says in examples:
        before, count = list(dump_rows(database)), trail.count()
        has_dry_run = any(parameter.name == "dry_run" for parameter in known[action].params)
        assert sluicemq(f"{action} {arguments} --dry-run").status == (0 if has_dry_run else 2), action
        assert list(dump_rows(database)) == before, action
        sluicemq.works(f"{action} {arguments}", stdin=f"{SECRET}\n")
        entries = list(trail.entries(limit=trail.count() - count))
        assert any(says in entry.summary and entry.action == action for entry in entries), (action, entries)
    assert not any(map(trail.count, (SECRET, "$argon2", "$6$")))


def test_every_command_is_walked_or_changes_nothing():
    walked = {action for action, _, _ in ON_THE_DATABASE + ON_KAFKA}
    assert commands().keys() == walked | ELSEWHERE | UNAUDITED


@pytest.mark.integration
def test_commands_record_their_changes_to_the_database(sluicemq, database):
    sluicemq.file("credentials.csv", "name,username,password", f"oven,oven,{SECRET}")
    sluicemq.file("passwd", f"bell:$6${'A' * 16}${'A' * 86}==")
    sluicemq.file("rules.csv", "credentials,action,filter", "lamp,publish,b/#")
    sluicemq.file("blocks.csv", "by,value", "client-id,a", "client-id,b")
    UnauthorizedClients(database).record(
        Unauthorized(letter, "", None, "", database.now_ms()) for letter in "ab"
    )
    walk(sluicemq, database, ON_THE_DATABASE)


@pytest.mark.long
def test_commands_record_their_changes_to_kafka(sluicemq, database, kafka, unique, monkeypatch):
    topics = KafkaTopics(unique("audit"))
    monkeypatch.setenv("TB_KAFKA_SERVERS", kafka.bootstrap)
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", topics.prefix)
    assert "--topic-prefix" in sluicemq.fails("cluster show", status=1)
    sluicemq.works("topics create --node gw3")
    running = GatewayState("gw3", database.now_ms(), 3_600.0, "b", 1, drain_rate=0.0)
    for state in (running, replace(SINK, state="stopped")):
        Writer(kafka.bootstrap).write(topics.states, *state_record.encode(state))
    SharedSubscriptions(database).put(SharedSubscription("jobs", 1))
    assert (
        "--router-timeout" in sluicemq("backup saved --router-timeout 0.1").err
    )  # it leaves the folder usable
    walk(sluicemq, database, ON_KAFKA)

    restore = f"restore saved --topic-prefix {topics.prefix}-copy --database"
    assert "run it again" in sluicemq.works(restore, "").err
    for line, url in (
        (restore, "sqlite:///late.db"),
        ("restore saved --database-only --database", "sqlite:///only.db"),
    ):
        assert sluicemq.works(line, url).out == "Restored 0 credentials, 0 users.\n"
        listed = sluicemq.works("audit list --json --database", url).out
        assert "Restored the identity database" in listed
        assert "Ended the drain of gw3" in listed
        assert "in use" in sluicemq(line, url).err


def test_changes_are_listed_as_text_and_without_secrets(sluicemq):
    reason = "[red]x\x1b[2J"
    sluicemq.works("credentials add lamp --username lamp --password-stdin", stdin="never-to-be-shown\n")
    sluicemq.works("credentials list")
    sluicemq.works("blocked add lamp --reason", reason)
    sluicemq.fails("credentials remove nobody", status=1)

    listed = [json.loads(line) for line in sluicemq.works("audit list --json").out.splitlines()]
    assert [(entry["action"], entry["source"]) for entry in listed] == [
        ("blocked add", "cli"),
        ("credentials add", "cli"),
    ]
    assert listed[0]["user"].endswith(getpass.getuser())
    assert listed[0]["details"]["reason"] == reason
    assert "lamp" in listed[1]["details"].values()
    shown = sluicemq.works("audit list").out
    assert "[red]" in shown
    assert "\x1b" not in shown
    assert "never-to-be-shown" not in shown + json.dumps(listed)


def test_the_entries_of_a_command_share_one_connection(sluicemq, database, monkeypatch):
    changing = typer.Typer()

    @changing.command()
    def change():
        for name in "abc":
            record_change(f"Changed {name}")

    add_auditing(changing)
    monkeypatch.setattr("admin.cli.identity_database.open_database", opening := Mock(wraps=open_database))
    changing(["--database", sluicemq.url], standalone_mode=False)
    assert (AuditTrail(database).count(), opening.call_count) == (3, 1)
