"""The topic, the payload and the stored form of a presence message."""

from dataclasses import replace
from urllib.parse import unquote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts.presence_record import PresenceChange, encode, topic_of
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.formats.topics import matches, validate_topic

CHANGE = PresenceChange("küche", "offline", "normal", 7, "gw1", None, "c1", 7_000)
GOLDEN = (
    '{"client_id":"küche","state":"offline","reason":"normal","time":7,"node":"gw1","user":null,'
    '"connection":"c1","sequence":7000}'
).encode()


def test_golden_bytes():
    assert encode(CHANGE) == GOLDEN
    assert topic_of("ü $/+#%\n\x85\U0001ffff") == "$SYS/clients/ü $%2F%2B%23%25%0A%C2%85%F0%9F%BF%BF/state"


@given(st.text(min_size=1) | st.text("%2F/+#", min_size=1))
def test_any_client_id_is_one_level(client_id):
    topic = topic_of(client_id)
    validate_topic(topic)
    assert matches(PRESENCE, topic)
    assert unquote(topic.split("/")[2]) == client_id


@pytest.mark.parametrize(("letter", "fitting"), [("x", 65_516), ("ü", 32_758), ("/", 21_838)])
def test_only_an_id_that_fits_no_topic_is_hashed(letter, fitting):
    topics = [topic_of(letter * (fitting + more)) for more in range(3)]
    topics.append(topic_of(topics[1].split("/")[2]))
    for topic in topics:
        validate_topic(topic)
    assert ["/%sha256-" in topic for topic in topics] == [False, True, True, False]
    assert len(set(topics)) == 4


def test_the_largest_message_fits_a_packet():
    longest = "\x01" * 65_535
    assert len(encode(replace(CHANGE, client_id=longest, user=longest))) + 65_535 < MAX_PACKET_BYTES
