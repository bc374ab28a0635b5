"""The persisted log outlasts a raised time to live, wherever that is set."""

from unittest.mock import Mock

import pytest

from sinks.persisted import log_retention
from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.kafka_io.topics import configured_overrides
from sluicemq.stores import Limits

DAY, TOPIC = 86_400, "tbmq.msg.persisted"
TBMQ = "MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_"


@pytest.mark.parametrize(
    ("settings", "days"),
    [
        ({f"{TBMQ}TTL": 30 * DAY}, 30),
        ({f"{TBMQ}TTL": 30 * DAY, "SLUICEMQ_RETENTION": "2d"}, 30),
        ({f"{TBMQ}TTL": 30 * DAY, "SLUICEMQ_RETENTION": "40d"}, 40),
        ({f"{TBMQ}TTL": 30 * DAY, "SLUICEMQ_RETENTION": "2d", f"{TBMQ}LIMIT": 5}, 2),
        ({f"{TBMQ}TTL": 30 * DAY, "SLUICEMQ_TOPIC_CONFIG": f"msg.persisted:retention.ms={DAY}000"}, 1),
        ({"SLUICEMQ_RETENTION": "2d"}, 2),
    ],
)
def test_the_configured_retention(settings, days, monkeypatch):
    for name, value in settings.items():
        monkeypatch.setenv(name, str(value))
    assert configured_overrides().of(TOPIC)["retention.ms"] == f"{days * DAY}000"


@pytest.fixture
def admin(monkeypatch):
    admin = Mock(kept_ms=7_000 * DAY)
    monkeypatch.setattr(log_retention, "TopicAdmin", lambda *_: admin)
    monkeypatch.setattr(log_retention, "topic_setting", lambda *_: {TOPIC: str(admin.kept_ms)})
    return admin


@pytest.mark.parametrize(
    ("limits", "kept_ms", "is_raised"),
    [
        (Limits(ttl_seconds=30 * DAY), 7_000 * DAY, True),
        (Limits(ttl_seconds=30 * DAY), 40_000 * DAY, False),
        (Limits(ttl_seconds=30 * DAY), -1, False),
        (Limits(5, 30 * DAY), 7_000 * DAY, False),
        (Limits(), 1_000 * DAY, False),
    ],
)
def test_the_sink_only_ever_raises_it(admin, limits, kept_ms, is_raised):
    admin.kept_ms = kept_ms
    assert log_retention.extend_retention("unused", TOPIC, limits) is None
    changes = [call.args[0] for call in admin.configure.call_args_list]
    assert changes == [{TOPIC: {"retention.ms": f"{30 * DAY}000"}}] * is_raised


def test_a_sink_that_may_not_names_the_command(admin):
    admin.configure.side_effect = KafkaAccessError("denied")
    problem = log_retention.extend_retention("unused", TOPIC, Limits(ttl_seconds=30 * DAY))
    assert f"topics repair --topic-config msg.persisted:retention.ms={30 * DAY}000" in problem
