"""Classifying query failures from Spark's and Kafka's error text."""

import pytest

from routing.errors import HooksError
from routing.failures import Failure
from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.routes.errors import RouteTableError

TIMED_OUT = """\
Job aborted due to stage failure
Caused by: org.apache.kafka.common.errors.TimeoutException: Topic tbmq.msg.downlink.basic.gw-1 not present in metadata \
after 10000 ms.
"""


def test_a_topic_without_metadata_is_suspected() -> None:
    failure = Failure(TIMED_OUT)
    assert failure.suspects == {"tbmq.msg.downlink.basic.gw-1"}
    assert not failure.is_too_large
    assert failure.summary.startswith("org.apache.kafka.common.errors.TimeoutException: Topic")


def test_a_topic_whose_records_expired_is_suspected() -> None:
    failure = Failure(
        "TimeoutException: Expiring 3 record(s) for tbmq.msg.downlink.basic.gw-1-0:30001 ms has passed"
    )
    assert failure.suspects == {"tbmq.msg.downlink.basic.gw-1"}


def test_a_record_that_is_too_large_is_recognised() -> None:
    assert Failure(
        "Caused by: org.apache.kafka.common.errors.RecordTooLargeException: The message is"
    ).is_too_large


def test_a_failure_without_a_message_has_a_summary() -> None:
    assert Failure("").summary == "no reason given"


@pytest.mark.parametrize("kind", [RouteTableError, HooksError, KafkaAccessError])
@pytest.mark.parametrize("indent", ["", "  "])
def test_the_exception_of_a_python_worker_is_the_summary(indent, kind):
    cause = f"the log at /{'x' * 400} is short: remove it"
    traceback = [
        '  File "worker.py", line 1, in main',
        "    read()",
        f"{kind.__module__}.{kind.__name__}: {cause}",
    ]
    lines = [
        "Job aborted",
        "Caused by: org.apache.spark.api.python.PythonException: Traceback (most recent call last):",
        *(indent + line for line in traceback),
        "\tat org.apache.spark.Task.run(Task.scala:1)",
    ]
    assert Failure("\n".join(lines)).summary == cause
