"""Skipping superseded records at start-up gives the same state as reading all of them."""

from hypothesis import example, given
from hypothesis import strategies as st

from coordinator.retained.compaction import compact_retained
from coordinator.subscriptions.state import SubscriptionState, compact_subscriptions
from sluicemq.contracts import retained_record, subscription_record
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_view import RetainedEffect, RetainedView
from sluicemq.contracts.subscription_record import SubscriptionRecord, encode_headers, encode_value
from sluicemq.kafka_io import Message
from sluicemq.telemetry.counters import Counters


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


def subscription_state(records):
    """The subscription's node, and whether the log needs repair."""
    state = SubscriptionState(Counters())
    for record in records:
        stamp = subscription_record.decode_stamp(record.headers())
        state.apply(0, record.offset(), record.key(), record.value(), stamp)
    return state.locations.get(b"c\0t"), state.overwritten


@given(st.lists(st.tuples(st.sampled_from(["a", "b", None]), st.sampled_from([10_000, 16_000])), max_size=4))
@example([("a", 16_000), ("b", 10_000), (None, 10_000)])
def test_subscriptions_and_repairs_are_the_same(updates):
    records = [
        Message(
            key=b"c\0t",
            value=node and encode_value(SubscriptionRecord("c", "t", node, 1)),
            offset=offset,
            headers=encode_headers(granted_at_ms),
        )
        for offset, (node, granted_at_ms) in enumerate(updates)
    ]
    compacted = compact_subscriptions([records[:2], records[2:]])
    assert subscription_state(compacted) == subscription_state(records)


def test_exclusive_claims_keep_their_history():
    keys = [b"a\0t", b"a\0$exclusive/t", b"b\0$exclusive/t", b"a\0t", b"a\0$exclusive/t", None]
    records = [Message(key=key, offset=offset) for offset, key in enumerate(keys)]
    assert [record.offset() for record in compact_subscriptions([records])] == [1, 2, 3, 4, 5]


def test_malformed_retained_records_hide_no_valid_one():
    ids = [[("id", b"0:1")], None, [], [("id", None)], [("id", b"7")]]
    records = [Message(key=b"t", offset=offset, headers=headers) for offset, headers in enumerate(ids)]
    assert [record.offset() for record in compact_retained([records])] == [0, 4]
