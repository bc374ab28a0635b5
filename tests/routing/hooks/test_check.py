"""`sluicemq hooks check`."""

import subprocess
import sys

import pytest

from routing.hooks.check import effects, recent_records
from tests.routing.hooks.test_hooks import hooks, rule, sql

pytestmark = pytest.mark.long

HOOKS = sql(
    "SELECT if(topic = 'a/loud', upper(string(payload)), string(payload)) AS payload FROM messages"
    " WHERE topic != 'a/debug'"
) + rule("SELECT 'alarm' AS topic FROM messages WHERE topic = 'a/loud'", 7, more='kafka_topic = "own"')
FAILING = sql("SELECT to_json(parse_json(string(payload))) AS payload FROM messages WHERE topic = 'b'")


@pytest.fixture
def traffic(broker):
    for topic in ("a/old", "a/plain", "a/debug", "a/loud", "b", "$SYS/x"):
        broker.write(topic.encode(), b"[red]x\x1b", [], partition=0)
    broker.probe("gw1", 1)
    broker.flush()


def check(*arguments):
    command = [sys.executable, "-m", "sluicemq", "hooks", "check", *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True)


@pytest.mark.usefixtures("traffic")
def test_the_effect_on_each_recent_message(spark, broker, tmp_path):
    found = effects(
        hooks(spark, tmp_path, HOOKS), recent_records(spark, broker.bootstrap, broker.topics, "a/+", 3)
    )
    plain, debug, loud = found
    assert (
        plain["routed"]
        == plain["published"]
        == {"topic": "a/plain", "payload": "[red]x\x1b", "user_properties": []}
    )
    assert (debug["routed"], debug["derived"]) == (None, [])
    assert loud["routed"]["payload"] == "[RED]X\x1b"
    assert [(message["rule"], message["topic"], message["kafka_topic"]) for message in loud["derived"]] == [
        ("r", "alarm", "own")
    ]


@pytest.mark.usefixtures("traffic")
def test_a_failing_hook_is_named(spark, broker, tmp_path):
    records = recent_records(spark, broker.bootstrap, broker.topics, "b", 1)
    [message] = effects(hooks(spark, tmp_path, FAILING), records)
    [failure] = message["failures"]
    assert (failure["hook"], failure["topic"], failure["offset"]) == ("transformations[0]", "b", 4)
    assert message["routed"] is None


@pytest.mark.usefixtures("traffic")
def test_the_command(broker, tmp_path):
    file = tmp_path / "hooks.toml"
    file.write_text(HOOKS)
    done = check(file, "--kafka", broker.bootstrap, "--topic-prefix", broker.topics.prefix)
    assert "3 unchanged, 1 changed, 1 dropped; rules added 1" in done.stderr
    assert "[RED]X\\x1b" in done.stdout
    assert "rule r to Kafka topic own" in done.stdout

    file.write_text(FAILING)
    done = check(file, "--kafka", broker.bootstrap, "--topic-prefix", broker.topics.prefix)
    assert "Hooks failed on 1 of them" in done.stderr
    assert "offset 4" in done.stdout

    file.write_text(sql("SELECT nope AS topic FROM messages"))
    done = check(file)
    assert done.returncode == 1
    assert "transformations[0].sql" in done.stderr
    assert "nope" in done.stderr
