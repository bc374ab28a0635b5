"""Where a partition resumes when its log no longer has the saved offset."""

from unittest.mock import Mock

import pytest

from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.groups.role import Takeover


@pytest.mark.parametrize(
    ("saved", "may_replay", "expected"),
    [(-1001, False, 10), (5, False, 5), (15, True, 15), (20, True, 20), (21, True, 10), (21, False, 20)],
)
def test_resume_offset(saved, may_replay, expected, caplog):
    offsets = Mock(starts=lambda *_: {0: 10})
    takeover = Takeover(0, TopicPartition("t", 0), {"t": 20}, offsets, Mock())
    assert takeover.resume_offset(saved, may_replay=may_replay) == expected
    assert ("went back" in caplog.text) == (saved > 20)
