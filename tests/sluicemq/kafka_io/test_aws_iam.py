"""A failed renewal of the IAM token. The signer is a fake, so nothing looks for credentials."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.kafka_config.security import AwsIamLogin
from sluicemq.kafka_io import KafkaConnection, KafkaException, aws_iam
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_producer

KAFKA = KafkaConnection("127.0.0.1:0", login=AwsIamLogin())


def token():
    return aws_iam.iam_token(KAFKA.login, KAFKA.bootstrap)[0]


@pytest.fixture
def aws(monkeypatch):
    """It has signed one token at time 0, and fails since."""
    aws = SimpleNamespace(now=0, sign=Mock(return_value=("first", 900)))
    monkeypatch.setenv("AWS_REGION", "eu-west-1")
    monkeypatch.setattr(aws_iam, "_sign", aws.sign)
    monkeypatch.setattr(aws_iam, "_tokens", {})
    monkeypatch.setattr(aws_iam, "time", SimpleNamespace(time=lambda: aws.now))
    token()
    aws.sign.side_effect = KafkaAccessError("throttled")
    return aws


def test_the_valid_token_is_used_until_a_renewal_succeeds(aws):
    for aws.now in range(800):
        assert token() == "first"
    assert 10 < aws.sign.call_count < 100
    aws.now, aws.sign.side_effect = 850, [("second", 1_750)]
    assert token() == "second"


@pytest.mark.timeout(10)
def test_a_slow_renewal_holds_up_no_other_client(aws):
    aws.now, aws.sign.side_effect = 60, lambda *_: (f"after {token()}", 960)
    assert token() == "after first"


@pytest.mark.parametrize("new_client", [new_admin, new_consumer, new_producer])
def test_without_a_token_a_new_client_fails_as_in_an_outage(aws, new_client):
    aws.now = 900
    with pytest.raises(KafkaException, match=r"^throttled$") as raised:
        new_client(KAFKA)
    assert isinstance(raised.value, KafkaAccessError)
    assert raised.value.args[0].retriable()
