"""`--kafka-config` on every command that uses Kafka."""

import pytest

from admin.cli.kafka_options import existing_cluster


@pytest.mark.parametrize(
    "command",
    [
        "up",
        "demo",
        "admin",
        "gateway --node a",
        "trace --client a",
        *(f"topics {action}" for action in ("create", "check", "repair", "describe")),
        *(f"share {action}" for action in ("create a", "list", "reconcile", "remove a")),
    ],
)
def test_an_unreadable_file_is_a_usage_error(sluicemq, command, tmp_path):
    file = str(tmp_path / "missing.properties")
    assert file in sluicemq.fails(command, "--kafka-config", file, status=2)


def test_the_environment_alone_does_not_replace_the_embedded_broker(monkeypatch, tmp_path, mock_kafka):
    file = tmp_path / "client.properties"
    file.write_text(f"bootstrap.servers={mock_kafka}")
    monkeypatch.setenv("SLUICEMQ_KAFKA_CONFIG", str(file))
    assert existing_cluster(None, None) is None
    assert existing_cluster(mock_kafka, None).config_file == file
    assert existing_cluster(None, file).bootstrap == mock_kafka
