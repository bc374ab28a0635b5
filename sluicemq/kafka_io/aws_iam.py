"""OAUTHBEARER tokens for the IAM login of Amazon MSK, signed by AWS's library."""

import logging
import os
import re
import threading
import time

from confluent_kafka import KafkaError, KafkaException

from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError
from sluicemq.kafka_config.security import AwsIamLogin

log = logging.getLogger(__name__)

_REGION = re.compile(r"\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com")

_lock = threading.Lock()
_tokens: dict[tuple[AwsIamLogin, str], tuple[str, float, float]] = {}
"""By login and region: the token, when it expires, and when to renew it."""


class _NoTokenError(KafkaAccessError, KafkaException):
    """A process that starts names the cause. One that runs retries, as in any outage of Kafka."""

    def __str__(self) -> str:
        return str(self.args[0].str())


def iam_token(login: AwsIamLogin, bootstrap: str) -> tuple[str, float]:
    """A token, and its expiry in Unix seconds. A process's clients share it, because signing may call AWS.

    Raises:
        KafkaConfigError: The extra is not installed, or the region is unknown.
        KafkaAccessError: Signing has failed, and no earlier token is valid. It is also a `KafkaException`.
    """
    key = login, _region(bootstrap)
    is_valid = key in _tokens and time.time() < _tokens[key][1]
    if _lock.acquire(blocking=not is_valid):
        try:
            if key not in _tokens or time.time() >= _tokens[key][2]:
                token, expires_at = _renew(key)
                # librdkafka asks again after 80 % of what remains. Temporary credentials may end before the token.
                _tokens[key] = token, expires_at, time.time() + (expires_at - time.time()) / 20
        finally:
            _lock.release()
    return _tokens[key][:2]


def _renew(key: tuple[AwsIamLogin, str]) -> tuple[str, float]:
    try:
        return _sign(*key)
    except KafkaAccessError as error:
        if key not in _tokens or time.time() >= _tokens[key][1]:
            raise _NoTokenError(KafkaError(KafkaError._TRANSPORT, str(error), retriable=True)) from None
        log.warning("Cannot renew the IAM token; using the current one, and retrying: %s", error)
        return _tokens[key][:2]


def _region(bootstrap: str) -> str:
    if found := _REGION.search(bootstrap):
        return found[1]
    if region := os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION"):
        return region
    raise KafkaConfigError(f"The IAM login cannot tell the AWS region from {bootstrap}: set AWS_REGION.")


def _sign(login: AwsIamLogin, region: str) -> tuple[str, float]:
    try:
        from aws_msk_iam_sasl_signer import MSKAuthTokenProvider as signer  # noqa: N813 - a module
    except ModuleNotFoundError:
        raise KafkaConfigError("The IAM login needs AWS's libraries: install sluicemq[msk].") from None
    options = dict(login.options)
    try:
        if role := options.get("awsRoleArn"):
            name = options.get("awsRoleSessionName", "sluicemq")
            token, expires_at_ms = signer.generate_auth_token_from_role_arn(region, role, name)
        elif profile := options.get("awsProfileName"):
            token, expires_at_ms = signer.generate_auth_token_from_profile(region, profile)
        else:
            token, expires_at_ms = signer.generate_auth_token(region)
    except Exception as error:  # credential providers also raise OSError, RuntimeError and others
        cause = "none were found" if isinstance(error, AttributeError) else str(error)  # it has used None
        raise KafkaAccessError(
            f"The IAM login has no AWS credentials ({cause}): set AWS_PROFILE or the keys, or attach a role."
        ) from None
    return token, expires_at_ms / 1_000
