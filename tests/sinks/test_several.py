"""The command line of `sinks.several`; tests/admin/stack/test_sink.py covers the writes."""

from unittest.mock import MagicMock

import pytest

from sinks.running import RETRY_SECONDS
from sinks.several import parse_arguments

URLS = ("SLUICEMQ_STORE", "SLUICEMQ_MESSAGE_STORE", "SLUICEMQ_STATISTICS_STORE")
KAFKA = ["--kafka", "k:1"]


@pytest.fixture(autouse=True)
def no_urls(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in URLS:
        monkeypatch.delenv(name, raising=False)


def names(*arguments: str) -> list[str]:
    return [sink.name for sink in parse_arguments([*KAFKA, *arguments])[0]]


def test_only_configured_sinks_run(monkeypatch: pytest.MonkeyPatch) -> None:
    assert names("--archive", "there") == ["sluicemq-archive"]
    monkeypatch.setenv("SLUICEMQ_STORE", "redis://there")
    assert names() == ["sluicemq-sink"]
    assert names("--message-store", "sqlite:///m", "--statistics-store", "sqlite:///s") == [
        "sluicemq-sink",
        "sluicemq-messages",
        "sluicemq-statistics",
    ]


def test_spark_settings_of_the_sinks_do_not_conflict() -> None:
    arguments = ["--store", "s", "--archive", "a", "--message-store", "m", "--statistics-store", "s"]
    settings: dict[str, object] = {}
    for sink in parse_arguments([*KAFKA, *arguments])[0]:
        for name, value in sink.settings.items():
            assert settings.setdefault(name, value) == value


def test_failed_sinks_are_retried_except_with_available_now() -> None:
    assert parse_arguments([*KAFKA, "--archive", "a"])[2] == RETRY_SECONDS
    assert parse_arguments([*KAFKA, "--archive", "a", "--trigger", "available-now"])[2] is None


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        ([], "no sink configured: pass --store, --archive"),
        (["--archive", "a", "--topic-prefix", "a b"], "prefix"),
    ],
)
def test_invalid_arguments_are_rejected(
    arguments: list[str], sentence: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parse_arguments([*KAFKA, *arguments])
    assert sentence in capsys.readouterr().err


def test_the_kafka_config_reaches_the_source_of_every_sink(tmp_path):
    file = tmp_path / "client.properties"
    file.write_text(
        "bootstrap.servers=127.0.0.1:1\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
        "sasl.username=me\nsasl.password=hunter2\n"
    )
    arguments = ["--store", "s", "--archive", "a", "--message-store", "m", "--statistics-store", "s"]
    sinks = parse_arguments(["--kafka-config", str(file), "--topic-prefix", "mine", *arguments])[0]
    assert [sink.source.topics.prefix for sink in sinks] == ["mine"] * 4
    for sink in sinks:
        spark = MagicMock()
        options = spark.readStream.format.return_value.options
        options.side_effect = InterruptedError  # the rest of the query needs a JVM
        with pytest.raises(InterruptedError):
            sink.supervised(spark, lambda: None).start(MagicMock(known={}), "checkpoint")
        assert "hunter2" in options.call_args.kwargs["kafka.sasl.jaas.config"]
        assert "hunter2" not in repr(sink)
