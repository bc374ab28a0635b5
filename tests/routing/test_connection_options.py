"""A client.properties file reaches readers and jobs, and its secrets reach no option or plan."""

import pickle

import pytest
from pyspark.errors import PySparkException

from routing import job
from routing.failures import Failure
from routing.records import sink_options
from routing.replay import job as replay_job
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError
from sluicemq.kafka_config.security import PasswordLogin
from sluicemq.kafka_config.source import source_options
from sluicemq.kafka_io import KafkaConnection
from sluicemq.replay.replay import Replay
from sluicemq.routes.connection_options import connection_options
from sluicemq.routes.datasource import MqttRoutes

PASSWORD = "correct-horse"


@pytest.fixture
def config(tmp_path, mock_kafka):
    file = tmp_path / "client.properties"
    file.write_text(
        f"bootstrap.servers={mock_kafka}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f"sasl.username=router\nsasl.password={PASSWORD}\n"
    )
    return file


@pytest.mark.parametrize("view", ["routes", "subscriptions", "changes"])
def test_an_executor_gets_the_connection_without_the_file(config, monkeypatch, view):
    monkeypatch.setattr("sluicemq.routes.connection_options.check_access", lambda *_, **__: True)
    connection = KafkaConnection.load(None, config)
    options = connection_options(connection)
    shipped = pickle.dumps(MqttRoutes(options | {"view": view}).reader(None))
    config.unlink()
    reader = pickle.loads(shipped)  # noqa: S301 - pickled above
    assert connection in vars(reader).values()
    assert PASSWORD not in f"{options} {reader!r}"


def test_credentials_without_a_file_are_not_silently_dropped():
    with pytest.raises(KafkaConfigError, match="kafka_config"):
        connection_options(KafkaConnection("kafka:9092", login=PasswordLogin("PLAIN", "router", PASSWORD)))


def test_the_flag_reaches_sparks_source_and_sink(config):
    settings = job.parse_arguments(["--kafka-config", str(config)])
    for options in (source_options(settings.kafka, settings.topics), sink_options(settings.kafka)):
        assert PASSWORD in options["kafka.sasl.jaas.config"]


@pytest.mark.parametrize(("main", "option"), [(job.main, "--router-id"), (replay_job.main, "--explain")])
def test_a_rejected_job_exits_before_it_starts_spark(config, monkeypatch, capsys, main, option):
    def reject(kafka, **_):
        raise KafkaAccessError(f"wrong password for {kafka.login.username}")

    monkeypatch.setattr("sluicemq.kafka_io.version_check.check_access", reject)
    monkeypatch.setattr(replay_job, "check_access", reject)
    monkeypatch.setattr(job, "configure_logs", lambda *_, **__: None)
    for module in (job, replay_job):
        monkeypatch.setattr(module, "SparkSession", None)
    assert main(["--kafka-config", str(config), option, "unused"]) == 1
    assert "wrong password for router" in capsys.readouterr().err


@pytest.mark.integration
def test_a_replay_needs_only_the_file(spark, broker, tmp_path):
    config = tmp_path / "client.properties"
    config.write_text(f"bootstrap.servers={broker.bootstrap}\n")
    broker.subscribe("c1", "a", "n1")
    broker.publish("a")
    broker.flush()
    replay = Replay(spark, topics=broker.topics, kafka_config=config)
    assert replay.messages().count() == 1
    table = replay.table()
    assert [row.route_key for row in table.routes.collect()] == ["a"]
    config.unlink()
    with pytest.raises(PySparkException) as raised:
        table.subscriptions.collect()
    assert str(config) in Failure.of(raised.value).summary
