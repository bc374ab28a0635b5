"""The packed index behaves like a dictionary."""

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from coordinator.subscriptions.locations import Location, Locations

LOCATIONS = [Location(node, is_clean) for node in "ab" for is_clean in (True, False)]
KEYS = st.text("01\0ÿ", min_size=1, max_size=3).map(str.encode)
one_bucket = patch("coordinator.subscriptions.locations._BUCKETS", 1)


@given(st.lists(st.tuples(KEYS, st.sampled_from([None, *LOCATIONS]), st.integers(0, 3))))
def test_the_index_agrees_with_a_dictionary(changes):
    with one_bucket:
        index, expected, checksums = Locations(), {}, {}
        for key, location, checksum in changes:
            assert index.replace(key, location, checksum) == expected.get(key)
            expected[key], checksums[key] = location, checksum
        for key, location in expected.items():
            found = [(node, number) for node in "ab" for number in range(4) if index.has(key, node, number)]
            assert found == ([(location.node, checksums[key])] if location else [])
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
        for key in (b"a\xfe0", b"a\xfe0\xffb", b"a\xfe0\xfe0\xffb"):
            assert index.get(key) is None
            assert not index.has(key, "a", 0)
