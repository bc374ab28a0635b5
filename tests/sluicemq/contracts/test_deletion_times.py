"""No deletion is forgotten, and few topics are taken for deleted."""

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import deletion_times
from sluicemq.contracts.deletion_times import DeletionTimes


@given(st.lists(st.tuples(st.text("ab", max_size=3), st.integers(0, 1 << 41))))
def test_no_time_is_too_early_however_full_the_cells_are(deletions):
    with patch.object(deletion_times, "_CELLS", 8):
        times = DeletionTimes()
        for deletion in deletions:
            times.add(*deletion)
        assert all(times.latest_ms(topic) > at_ms - 1_000 for topic, at_ms in deletions)


def test_few_other_topics_are_taken_for_deleted():
    times = DeletionTimes()
    assert times.latest_ms("t") == 0
    for number in range(100_000):
        times.add(f"deleted/{number}", 1 << 53)
    assert sum(times.latest_ms(f"new/{number}") > 0 for number in range(30_000)) <= 20
