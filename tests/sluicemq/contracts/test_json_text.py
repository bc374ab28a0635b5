"""The fast JSON paths agree with the standard library, which wrote the stored records."""

import json

from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import json_text

SCALARS = st.none() | st.booleans() | st.integers() | st.text()


def values(scalars):
    return st.recursive(
        scalars, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=8
    )


@given(values(SCALARS))
def test_both_encoders_write_the_same_bytes(value):
    assert json_text.encode(value) == json_text.dump(value).encode()


@given(values(SCALARS | st.floats(allow_nan=False)), st.booleans())
def test_what_the_standard_library_writes_is_read_back(value, ensure_ascii):
    assert json_text.load(json.dumps(value, ensure_ascii=ensure_ascii).encode()) == value
