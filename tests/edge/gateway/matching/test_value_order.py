"""A value at QoS 0 never follows a newer one of its topic, however far the log is ahead of the downlink."""

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.matching import value_order

VALUES = st.lists(st.tuples(st.sampled_from("abcde"), st.booleans()), max_size=20)
"""The topic, and whether the log delivers it."""


@given(VALUES)
def test_the_downlink_delivers_only_what_the_log_has_not_replaced(values):
    order = value_order.ValueOrder()
    newest = {topic: offset for offset, (topic, is_queued) in enumerate(values) if is_queued}
    with patch.object(value_order, "_MOST_AHEAD", 3):
        for offset, (topic, is_queued) in enumerate(values):
            if is_queued:
                order.sent(topic, 0, offset, is_downlink_held=False)
    for offset, (topic, is_queued) in enumerate(values):
        if is_queued:
            continue
        if order.is_too_late(0, offset):
            assert len(newest) > 3
        else:
            assert order.is_replaced(topic, 0, offset) == (newest.get(topic, -1) > offset)
