"""Which failures the topic administration retries."""

from unittest.mock import Mock

import pytest
from kafka import TopicPartition, errors

from admin.stack.ports import free_ports
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError, KafkaNotReadyError
from sluicemq.kafka_config.security import Tls
from sluicemq.kafka_io.admin import topic_admin
from sluicemq.kafka_io.admin.inspection import Inspector


@pytest.fixture
def client(monkeypatch):
    client = Mock()
    client.describe_topics.return_value = [
        {"name": "a", "error_code": 0, "partitions": [{"partition_index": 0}]}
    ]
    monkeypatch.setattr(topic_admin, "new_python_admin", lambda *_: client)
    return client


def test_transient_failures_are_retried_on_a_new_connection(client):
    client.list_partition_offsets.side_effect = [
        errors.LeaderNotAvailableError,
        errors.KafkaConnectionError,
        {},
    ]
    topic_admin.TopicAdmin("fake:1", 1).await_leaders(["a"])
    asked = [list(call.args[0]) for call in client.list_partition_offsets.call_args_list]
    assert asked == [[TopicPartition("a", 0)]] * 3
    assert client.close.call_count == 2


@pytest.mark.parametrize(
    ("error", "seconds", "raised"),
    [
        (errors.LeaderNotAvailableError, 0, KafkaNotReadyError),
        (errors.TopicAuthorizationFailedError, 60, KafkaAccessError),
    ],
)
def test_permanent_failures_are_raised(client, monkeypatch, error, seconds, raised):
    monkeypatch.setattr(topic_admin, "RETRY_SECONDS", seconds)
    client.list_partition_offsets.side_effect = error
    with pytest.raises(raised):
        topic_admin.TopicAdmin("fake:1", 1).await_leaders(["a"])
    assert client.list_partition_offsets.call_count == 1


def test_a_request_outlasts_brokers_that_forward_it_to_a_frozen_controller(client, monkeypatch):
    """It goes to the frozen broker twice, and then to each of the other two until that gives up after 30 s."""
    clock = Mock(**{"monotonic.return_value": 0.0})
    monkeypatch.setattr(topic_admin, "time", clock)

    def create_topics(*_arguments, **_options):
        if clock.monotonic() < 20 + 2 * 30:
            clock.monotonic.return_value += 10
            raise errors.RequestTimedOutError
        return {"topics": [{"name": "a", "error_code": 0, "replication_factor": 3}]}

    client.create_topics = create_topics
    assert topic_admin.TopicAdmin("fake:1", 1).validate("a") == (3, {})


def test_a_missing_temporary_folder_is_not_blamed_on_kafka(monkeypatch, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
    monkeypatch.setattr(topic_admin, "RETRY_SECONDS", 0)
    connection = KafkaConnection(
        f"127.0.0.1:{free_ports(1)[0]}", tls=Tls(certificate="certificate", key="key")
    )
    with pytest.raises(KafkaConfigError, match="TMPDIR"):
        topic_admin.TopicAdmin(connection, 1).await_leaders(["a"])


def test_no_request_has_more_changes_than_the_controller_takes(client):
    client.alter_configs.return_value = {"topic": {}}
    settings = {f"app{number}": {"retention.ms": "1", "segment.ms": "1"} for number in range(12_000)}
    topic_admin.TopicAdmin("fake:1", 1).configure(settings)
    requests = [[resource.name for resource in call.args[0]] for call in client.alter_configs.call_args_list]
    assert [name for request in requests for name in request] == list(settings)
    assert 2 * max(map(len, requests)) <= 10_000


@pytest.mark.parametrize("error", [errors.IncompatibleBrokerVersion, errors.ClusterAuthorizationFailedError])
def test_sizes_are_unknown_if_the_cluster_does_not_tell(client, error):
    client.describe_log_dirs.side_effect = error
    assert Inspector("fake:1", 1).sizes({"a": [0]}) == {}
