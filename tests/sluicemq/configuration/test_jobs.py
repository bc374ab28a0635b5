"""`--config` of the Spark jobs."""

import json
import re

import pytest
import typer

from admin.cli.config_option import table_flags
from admin.cli.main import app
from routing import job as router
from sinks import job as sink
from sinks import several
from sinks.archive import job as archive
from sinks.messages import job as messages
from sluicemq.configuration.catalog import COMMAND_TABLES
from sluicemq.configuration.sources import select_file
from sluicemq.configuration.startup import SHARED_FLAGS
from sluicemq.configuration.unknown_names import unknown_names
from sluicemq.spark.cluster import load_cluster

FILE = """
kafka = ["a:1", "b:1"]
topic_prefix = "file"
database = "sqlite:///identity.db"
store = "sqlite:///store.db"
message_store = "sqlite:///messages.db"
[router]
router_id = "here"
batch_seconds = 7
[sink]
limit = 5
[archive]
archive = "there"
format = "delta"
"""


def test_one_file_serves_all_jobs(toml, capsys):
    config = ["--config", str(toml(FILE))]
    routed = router.parse_arguments(config)
    assert (routed.kafka.bootstrap, routed.router_id, routed.batch_seconds) == ("a:1,b:1", "here", 7)
    assert sink.parse_arguments(config).store.limits.messages == 5
    assert archive.parse_arguments(config).format == "delta"
    assert messages.parse_arguments(config).format.url == "sqlite:///messages.db"
    assert len(several.parse_arguments(config)[0]) == 2
    assert capsys.readouterr().err == ""


def test_flag_then_environment_then_file(toml, monkeypatch):
    config = ["--config", str(toml(FILE))]
    assert router.parse_arguments(config).topics.prefix == "file"
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", "environment")
    assert router.parse_arguments(config).topics.prefix == "environment"
    assert router.parse_arguments(["--topic-prefix", "flag", *config]).topics.prefix == "flag"


def test_up_can_withhold_a_setting_from_a_child(toml, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_CONFIG", str(toml(f'kafka_config = "missing"\n{FILE}')))
    monkeypatch.setenv("SLUICEMQ_KAFKA_CONFIG", "")
    monkeypatch.setenv("SLUICEMQ_MESSAGE_STORE", "")
    assert len(several.parse_arguments([])[0]) == 1


def test_several_sinks_warn_once_in_the_log_format(toml, capsys):
    several.parse_arguments(["--config", str(toml(f"colour = 1\n{FILE}")), "--log-format", "json"])
    assert "Unknown setting colour" in json.loads(capsys.readouterr().err)["message"]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ('kafka_conifg = "x"', "did you mean kafka_config"),
        ('router.roter_id = "x"', "did you mean router.router_id?"),
        ('router.trigger = "never"', "invalid choice: 'never'"),
        ('router.hooks = ["a"]', "takes a single value"),
    ],
)
def test_errors(toml, capsys, text, error):
    with pytest.raises(SystemExit, match="2"):
        router.parse_arguments(["--config", str(toml(text))])
    assert error in capsys.readouterr().err


@pytest.mark.integration
def test_no_valid_flag_in_the_file_stops_another_component(toml, capsys):
    tables = table_flags(typer.Context(typer.main.get_command(app)), COMMAND_TABLES)
    jobs = {"router": router, "sink": sink, "sinks": several, "archive": archive, "messages": messages}
    for table, job in jobs.items():
        with pytest.raises(SystemExit):
            job.parse_arguments(["--help"])
        flags = re.findall(r"^  __(\w+)", capsys.readouterr().out.replace("-", "_"), re.MULTILINE)
        tables[table] = set(flags) - {*SHARED_FLAGS, "config"}
    assert all(tables.values())
    select_file(toml("".join(f"{table}.{flag} = 1\n" for table in tables for flag in tables[table])))
    assert unknown_names({}) == []


def test_tbmq_names_reach_the_jobs_and_the_spark_api(toml, monkeypatch, capsys):
    monkeypatch.setenv("TB_KAFKA_PREFIX", "prod.")
    monkeypatch.setenv("MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_LIMIT", "9")
    monkeypatch.setenv("MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_TTL", "60")
    config = ["--config", str(toml(FILE))]
    assert router.parse_arguments(config).topics.prefix == "prod"
    assert load_cluster({"kafka": "a:1"})[1].prefix == "prod"
    limits = sink.parse_arguments(config).store.limits
    assert (limits.messages, limits.ttl_seconds) == (9, 60)
    assert sink.parse_arguments([*config, "--limit", "3"]).store.limits.messages == 3
    assert capsys.readouterr().err == ""


def test_the_archives_limits_come_from_the_file_or_the_flags(toml, monkeypatch):
    def limits(*flags):
        [settings], _, _ = several.parse_arguments(["--kafka=k:1", "--archive=there", *flags])
        return settings.filters, settings.keep_days

    monkeypatch.setattr(archive, "archive_sink", lambda settings: settings)
    assert limits() == ((), None)
    config = "--config", str(toml('[archive]\ntopic_filter = ["a,b/#", "$aws/#"]\nkeep_days = 9'))
    assert limits(*config) == (("a,b/#", "$aws/#"), 9)
    assert limits(*config, "--archive-topic-filter=#", "--archive-keep-days=2") == (("#",), 2)


def test_the_message_stores_filters_come_from_the_file_or_the_flags(toml, monkeypatch):
    def filters(*flags):
        [sink], _, _ = several.parse_arguments(["--kafka=k:1", "--message-store=there", *flags])
        return sink.columns.keywords["filters"]

    monkeypatch.setattr("sinks.row_destination.RowSink.sink", lambda sink: sink)
    config = "--config", str(toml('[messages]\ntopic_filter = ["#", "$SYS/#"]'))
    assert filters(*config) == ("#", "$SYS/#")
    assert filters(*config, "--message-store-topic-filter=a/#") == ("a/#",)


@pytest.mark.parametrize(
    "flag", ["--topic-filter=a/#/b", "--topic-filter=", "--keep-days=0", "--keep-days=1h"]
)
def test_an_invalid_limit_of_the_archive_is_named(flag, capsys):
    with pytest.raises(SystemExit):
        archive.parse_arguments(["--kafka=k:1", "--archive=there", flag])
    assert f"argument {flag.partition('=')[0]}: " in capsys.readouterr().err
