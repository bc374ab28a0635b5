"""Records that earlier releases wrote with the standard library stay readable."""

import json

from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts import json_text

SCALARS = st.none() | st.booleans() | st.integers() | st.text()


def values(scalars):
    return st.recursive(
        scalars, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=8
    )


@given(values(SCALARS | st.floats(allow_nan=False, allow_infinity=False)), st.booleans())
def test_what_the_standard_library_writes_is_read_back(value, ensure_ascii):
    assert json_text.load(json.dumps(value, ensure_ascii=ensure_ascii).encode()) == value
