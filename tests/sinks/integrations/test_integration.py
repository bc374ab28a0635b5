"""What an integration makes of an unexpected error."""

import threading
from unittest.mock import MagicMock, Mock

from sinks.integrations.integration import Integration
from sinks.integrations.query import Context
from sluicemq.configuration.integrations.kafka import FromKafka
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaConnection


def test_it_is_retried_and_shown_without_the_password(tmp_path, monkeypatch, caplog):
    (config := tmp_path / "c.properties").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=me\nsasl.password=hunter2\n"
    )
    stopping, pauses = threading.Event(), []

    def wait(seconds):
        pauses.append(seconds)
        if len(pauses) == 20:
            stopping.set()

    monkeypatch.setattr(stopping, "wait", wait)
    error = RuntimeError("Job aborted\nCaused by: bad entry hunter2")
    monkeypatch.setattr("sluicemq.kafka_io.integration_topic.Offsets", Mock(side_effect=error))
    monkeypatch.setattr("sinks.integrations.positions.read_positions", lambda *_: {})
    monkeypatch.setattr("sinks.integrations.positions.write_positions", Mock())
    table = FromKafka(topic="t", mqtt_topic="t", servers="far.invalid:1", kafka_config=config)
    integration = Integration(
        "in", table, Context(KafkaConnection("own.invalid:1"), KafkaTopics(), tmp_path), stopping
    )
    integration.run(spark=None)

    state = integration.stats.record("w", 5)
    assert (state.state, state.last_error) == ("retrying", "The query failed: Caused by: bad entry ***")
    assert "hunter2" not in f"{state}{caplog.text}"
    assert integration.has_begun.is_set()
    assert pauses[0] < pauses[-1] <= 15


def test_a_check_that_fails_after_the_stop_leaves_it_stopped(tmp_path, monkeypatch):
    stopping, topic = threading.Event(), Mock()
    for name, fake in {
        "IntegrationTopic": lambda *_: topic,
        "StoredPosition": Mock(),
        "Query": MagicMock(),
        "_WATCH_SECONDS": 0,
    }.items():
        monkeypatch.setattr(f"sinks.integrations.integration.{name}", fake)
    context = Context(KafkaConnection("own.invalid:1"), KafkaTopics(), tmp_path)
    integration = Integration("in", FromKafka(topic="t", mqtt_topic="t"), context, stopping)

    def outlast_the_stop():
        stopping.set()
        integration.stats.has_stopped = True
        raise KafkaIOError("no answer")

    topic.ends = outlast_the_stop
    integration.run(spark=None)

    state = integration.stats.record("w", 5)
    assert (state.state, state.failing, state.last_error) == ("stopped", (), "no answer")
