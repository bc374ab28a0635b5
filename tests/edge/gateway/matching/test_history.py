"""What a session's history stores, and for how long."""

from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.matching.history import SubscriptionHistory
from edge.gateway.matching.local import Subscription
from sluicemq.contracts.session_event import StoredHistory, Subscribed, encode

OFFSETS = st.lists(st.integers(-1, 10**12), min_size=4, max_size=4).map(tuple)
FILTERS = st.text('ab\x01"\\ü😀', min_size=1, max_size=300)
VERSIONS = st.none() | st.builds(Subscription, st.integers(0, 2), st.booleans(), floors=OFFSETS)


@given(st.lists(st.tuples(OFFSETS, st.dictionaries(FILTERS, VERSIONS)), min_size=1, max_size=5))
def test_the_size_is_close_above_that_of_the_record(changes) -> None:
    history = SubscriptionHistory(StoredHistory())
    for offsets, before in changes:
        change = history.begin(offsets)
        for filter, version in before.items():
            history.add(filter, version)
        history.end(change, offsets, offsets)
    empty = Subscribed("gw1", "c", (), StoredHistory(history.stored().changed_at_ms))
    stored_bytes = len(encode(Subscribed("gw1", "c", (), history.stored()))) - len(encode(empty))
    assert stored_bytes <= history.size <= stored_bytes + 300 * len(changes)
