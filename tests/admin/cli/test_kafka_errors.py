"""A Kafka error that no command handles is printed as one line."""

from unittest.mock import Mock

import pytest

from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError


@pytest.mark.parametrize(("error", "status"), [(KafkaConfigError, 2), (KafkaAccessError, 1)])
def test_message_and_exit_status(sluicemq, monkeypatch, error, status):
    monkeypatch.setattr("admin.cli.main.app", Mock(side_effect=error("Cause: remedy.")))
    assert sluicemq.fails("status", status=status) == "sluicemq: Cause: remedy.\n"
