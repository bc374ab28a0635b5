"""The packed index behaves like a dictionary."""

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from coordinator.subscriptions.locations import Location, Locations

LOCATIONS = [Location(node, is_clean) for node in "ab" for is_clean in (True, False)]
KEYS = st.text("01\0ÿ", min_size=1, max_size=3).map(str.encode)
one_bucket = patch("coordinator.subscriptions.locations._BUCKETS", 1)


@given(st.lists(st.tuples(KEYS, st.sampled_from([None, *LOCATIONS]))))
def test_the_index_agrees_with_a_dictionary(changes):
    with one_bucket:
        index, expected = Locations(), {}
        for key, location in changes:
            assert index.replace(key, location) == expected.get(key)
            expected[key] = location
        assert {key: index.get(key) for key in expected} == expected
        for location in LOCATIONS:
            assert sorted(index.keys_at(location)) == sorted(
                key for key in expected if expected[key] == location
            )


def test_a_key_that_spans_entries_is_not_found():
    with one_bucket:
        index = Locations()
        for key in (b"a", b"b"):
            index.replace(key, LOCATIONS[0])
        assert index.get(b"a\xfe0\xffb") is None
