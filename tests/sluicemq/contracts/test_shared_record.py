"""Records of shared subscriptions, byte for byte."""

import pytest

from sluicemq.contracts import publish_record
from sluicemq.contracts.application_shares import is_of_application_share
from sluicemq.contracts.persisted_log import Repeats
from sluicemq.contracts.retained_record import is_copy
from sluicemq.contracts.routed_record import Route, decode_route
from sluicemq.contracts.share_strategies import Origin
from sluicemq.contracts.shared_record import (
    SOURCES,
    STABLE_SOURCES,
    DispatchState,
    decode_member,
    decode_origin,
    decode_state,
    decode_state_key,
    encode_headers,
    encode_state,
    encode_state_key,
    is_group,
    is_of_dispatcher,
    new_stable_source,
)
from sluicemq.formats.errors import RecordError

PUBLISHED: list[tuple[str, bytes | None]] = [("client-id", b"c"), ("qos", b"1")]
ROUTED: list[tuple[str, bytes | None]] = [("topic", b"a"), ("id", b"3:12"), ("filter", b"$share/g/a")]


def test_dispatcher_records_golden() -> None:
    written = encode_headers([*PUBLISHED, *ROUTED], 2, 41)
    assert written == [*PUBLISHED, ("topic", b"a"), ("id", b"1000002:41"), ("filter", b"$share/g/a")]
    route = decode_route(written)
    assert route == Route(SOURCES + 2, 41, "a", "$share/g/a")
    assert is_of_dispatcher(route.partition)
    assert is_group(route.filter)
    assert not is_of_dispatcher(3)
    assert not is_group("$shared/g/a")


def test_a_member_is_named_before_the_routed_headers() -> None:
    written = encode_headers([*PUBLISHED, *ROUTED], 2, 41, "é")
    assert written[2] == ("member", "é".encode())
    assert decode_member(written) == "é"
    # It comes back to its group and goes to another member.
    assert encode_headers(written, 2, 42, "b") == encode_headers([*PUBLISHED, *ROUTED], 2, 42, "b")


def test_a_publisher_cannot_name_a_member() -> None:
    forged = [*PUBLISHED, ("member", b"x")]
    with pytest.raises(RecordError, match="member"):
        decode_member([*forged, *ROUTED])
    assert encode_headers([*forged, *ROUTED], 0, 0, "b")[:4] == [*forged, ("member", b"b")]


def test_state_golden() -> None:
    repeats = Repeats()
    repeats.is_repeat(1, 7, "", "$share/g/a")
    state = encode_state(DispatchState(9, 4, repeats))
    assert state == (b'{"next":9,"sequence":4,"repeats":{"marks":{"1":7},"seen":{"":{"1":["$share/g/a"]}}}}')
    again = decode_state(state)
    assert (again.next_offset, again.sequence, again.repeats.to_json()) == (9, 4, repeats.to_json())


def test_state_with_a_stable_source_golden() -> None:
    state = encode_state(DispatchState(9, 4, source=1 << 48))
    assert state == b'{"next":9,"sequence":4,"repeats":{"marks":{},"seen":{}},"source":281474976710656}'
    assert decode_state(state).source == 1 << 48


def test_a_stable_source_is_that_of_an_ordinary_dispatcher() -> None:
    for source in (STABLE_SOURCES[0], new_stable_source(), STABLE_SOURCES[-1]):
        assert is_of_dispatcher(source)
        assert not is_of_application_share(source)
        assert not is_copy(source)


@pytest.mark.parametrize("qos", range(3))
def test_the_origin_is_the_same_in_any_layout(qos: int) -> None:
    headers = publish_record.encode_headers(publish_record.PublishRecord("a", b"", "é", "n", qos))
    for layout in (headers, headers[::-1], [*headers, ("qos", b"2"), ("node", b"other")]):
        assert decode_origin([*layout, *ROUTED], "a") == (qos, Origin("é", "a", "n"))
    assert decode_origin(ROUTED, "a") == (0, Origin("", "a", ""))


@pytest.mark.parametrize("value", [b"", b"{}", b"[]", b'{"next":1,"sequence":"x","repeats":{}}', b"7"])
def test_malformed_state_is_rejected(value: bytes) -> None:
    with pytest.raises(RecordError):
        decode_state(value)


def test_state_keys() -> None:
    assert encode_state_key(3) == b"3"
    assert encode_state_key(3, "$share/g/a") == b"3\0$share/g/a"
    assert decode_state_key(b"3") is None
    assert decode_state_key(b"3\0$share/g/a") == "$share/g/a"
    for key in (None, b"", b"x", b"3\0", b"3\0a", b"\xff"):
        with pytest.raises(RecordError):
            decode_state_key(key)
