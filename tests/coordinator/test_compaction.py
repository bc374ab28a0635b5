"""Skipping superseded records at start-up gives the same state as reading all of them."""

from hypothesis import given
from hypothesis import strategies as st

from coordinator.retained.compaction import compact_retained
from coordinator.subscriptions.state import compact_subscriptions
from sluicemq.contracts import retained_record
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_view import RetainedEffect, RetainedView
from sluicemq.kafka_io import Message


def retained_state(records):
    """For each topic: the winner, and whether the log needs repair."""
    view, is_stale = RetainedView(), {}
    for message in records:
        record = retained_record.decode(message.key(), message.value(), message.headers())
        is_stale[record.topic] = view.take(record, 0) is RetainedEffect.STALE
    return {topic: (view.winner(topic), stale) for topic, stale in is_stale.items()}


@given(
    st.lists(
        st.tuples(
            st.sampled_from([b"a", b"b"]),
            st.sampled_from([b"x", None]),
            st.integers(0, 1),
            st.integers(8, 11),
        )
    )
)
def test_retained_winners_and_repairs_are_the_same(updates):
    records = [
        Message(
            key=key,
            value=value,
            offset=offset,
            headers=retained_record.encode_headers(
                retained_record.RetainedRecord(PublishRecord("", b""), *source)
            ),
        )
        for offset, (key, value, *source) in enumerate(updates)
    ]
    assert retained_state(compact_retained([records[:3], records[3:]])) == retained_state(records)


def test_exclusive_claims_keep_their_history():
    keys = [b"a\0t", b"a\0$exclusive/t", b"b\0$exclusive/t", b"a\0t", b"a\0$exclusive/t", None]
    records = [Message(key=key, offset=offset) for offset, key in enumerate(keys)]
    assert [record.offset() for record in compact_subscriptions([records])] == [1, 2, 3, 4, 5]


def test_malformed_retained_records_hide_no_valid_one():
    ids = [[("id", b"0:1")], None, [], [("id", None)], [("id", b"7")]]
    records = [Message(key=b"t", offset=offset, headers=headers) for offset, headers in enumerate(ids)]
    assert [record.offset() for record in compact_retained([records])] == [0, 4]
