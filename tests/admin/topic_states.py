"""Shared by the tests of topic administration."""

import time

from sluicemq.contracts.topic_overrides import TopicOverrides


def as_first_released(names):
    """The shared topics as version 0.1 created them: only two had a segment size."""
    rules = TopicOverrides.parse(
        "segment.bytes=;msg.retained:segment.bytes=67108864;sys.state:segment.bytes=1048576"
    )
    return [rules.apply(topic) for topic in names.shared()]


def wait_until(condition):
    """Poll: brokers learn of a change shortly after the controller has confirmed it."""
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def wait_for_setting(administration, topic, name, value):
    wait_until(lambda: administration.existing([topic])[0].config.get(name) == value)
