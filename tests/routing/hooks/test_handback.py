"""What the router delivers itself, and what it hands back to the coordinators."""

from dataclasses import replace

import pytest

from sluicemq.contracts import hooked_record
from sluicemq.contracts.hooked_record import PASSED_PREFIX, PUBLISH, RETAIN, SETTLE, encode_review
from sluicemq.contracts.probe_record import PROBE_KEY, encode_hooked_headers, is_answer
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, RouteHit, encode_headers
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats.topics import Shape
from tests.routing import rows
from tests.routing.hooks.test_hooks import ALL, TOPICS, hooks, publishes, routed, rule, sql

pytestmark = pytest.mark.integration

HOOKS = (
    sql("SELECT replace(topic, 'old', 'new') AS topic FROM messages WHERE string(payload) != 'invalid'")
    + sql(
        "SELECT concat('<', replace(string(payload), '4711', '…'), '>') AS payload,"
        " filter(user_properties, pair -> pair.name != 'pin') AS user_properties FROM messages"
    )
    + rule("SELECT 'alarm' AS topic, payload FROM messages WHERE topic = 'boiler'")
)
HIDDEN = "<…>".encode()
BIRTH = "spBv1.0/g/NBIRTH/old"
PROPERTIES = MessageProperties(user_properties=(("pin", "4711"), ("site", "north")))


def to_retain(topic, payload=b"4711"):
    """As a coordinator writes it while there are transformations."""
    headers = encode_headers(PublishRecord(topic, payload, "c", retain=True, properties=PROPERTIES))
    return {"key": topic.encode(), "value": payload, "headers": [*headers, Acceptance(7).header]}


def review(topic):
    key, value, headers = encode_review(RetainedRecord(PublishRecord(topic, b"4711", retain=True), 1, 99))
    return {"key": key, "value": value, "headers": headers}


CASES = {
    "plain": PublishRecord("door", b"4711", retain=True),
    "retained": to_retain("door"),
    "dropped": to_retain("door", b"invalid"),
    "moved": to_retain("old"),
    "deletion": to_retain("old", b""),
    "derived": to_retain("boiler"),
    "passed": {
        "key": f"{PASSED_PREFIX}boiler".encode(),
        "value": b"4711",
        "headers": encode_headers(PublishRecord("", b"", routes=[RouteHit("boiler", "n2")])),
    },
    "review": review("boiler"),
    "moved review": review("old"),
    "certificate": to_retain("$sparkplug/certificates/spBv1.0/g/NBIRTH/n"),
    "moved certificate": to_retain(f"$tenant/a/b/$sparkplug/certificates/{BIRTH}"),
    "another tenant's certificate": to_retain(f"$tenant/old/$sparkplug/certificates/{BIRTH}"),
    "marker": {"key": PROBE_KEY.encode(), "value": b"", "headers": encode_hooked_headers(TOPICS.hooked)},
}


@pytest.fixture(scope="module")
def hooked(spark, tmp_path_factory):
    return hooks(spark, tmp_path_factory.mktemp("hooks"), HOOKS)


@pytest.fixture(scope="module")
def written(spark, hooked):
    """By case, the records."""
    table = rows.routes(spark, ("#", "n1"), ("$sparkplug/#", "n1"), ("$tenant/#", "n1"))
    found = {name: [] for name in CASES}
    for row in routed(publishes(spark, *CASES.values()), table, hooked, ALL, Shape(1, (), True)):
        found[list(CASES)[decode_route(row.headers).offset]].append(row)
    return found


def handed_back(records):
    found = (hooked_record.decode(row.value, row.headers) for row in records if row.topic == TOPICS.hooked)
    return [hooked for hooked in found if hooked.action != SETTLE]


def test_only_a_new_topic_or_a_value_to_retain_goes_back(written):
    def summary(row):
        route = decode_route(row.headers)
        is_back = row.topic == TOPICS.hooked
        return (
            route.filter if is_back else row.topic.removeprefix(TOPICS.downlink_prefix),
            route.topic,
            row.value,
        )

    certificate = CASES["certificate"]["key"].decode()
    summaries = {name: list(map(summary, found)) for name, found in written.items() if name != "marker"}
    for name in summaries.keys() - {"plain", "passed"}:
        topic = CASES[name]["key"].decode().removeprefix(hooked_record.REVIEW_PREFIX)
        assert summaries[name].pop() == (SETTLE, topic, b""), name
    assert summaries == {
        "plain": [("n1", "door", HIDDEN)],
        "retained": [("n1", "door", HIDDEN), (RETAIN, "door", HIDDEN)],
        "dropped": [],
        "moved": [(PUBLISH, "new", HIDDEN)],
        "deletion": [(PUBLISH, "new", b"")],
        "derived": [("n1", "boiler", HIDDEN), (RETAIN, "boiler", HIDDEN), (PUBLISH, "alarm", HIDDEN)],
        "passed": [("n1", "boiler", b"4711"), ("n2", "boiler", b"4711")],
        "review": [(RETAIN, "boiler", HIDDEN)],
        "moved review": [(RETAIN, "new", HIDDEN)],
        "certificate": [("n1", certificate, HIDDEN), (RETAIN, certificate, HIDDEN)],
        "moved certificate": [(PUBLISH, "$tenant/a/b/$sparkplug/certificates/spBv1.0/g/NBIRTH/new", HIDDEN)],
        "another tenant's certificate": [],
    }


def test_a_value_keeps_its_original_for_later_transformations(written, hooked):
    [moved] = handed_back(written["moved"])
    result = moved.result
    assert result.record.properties.user_properties == (("site", "north"),)
    assert (result.stamp.digest, result.accepted) == (hooked.configuration.digest, Acceptance(7))
    published = replace(result.record, topic="old", payload=b"4711", properties=PROPERTIES)
    assert result.stamp.as_published(result.record) == published


def test_no_subscriber_gets_the_original_in_a_header(written):
    delivered = [row for found in written.values() for row in found if row.topic != TOPICS.hooked]
    assert not [header for row in delivered for header in row.headers if b"4711" in header.value]


def test_the_output_of_a_rule_is_not_retained(written):
    assert [hooked.result.record.retain for hooked in handed_back(written["derived"])] == [True, False]


def test_a_review_names_the_stored_value(written):
    [moved] = handed_back(written["moved review"])
    assert (moved.reviewed_topic, moved.result.partition, moved.result.offset) == ("old", 1, 99)
    last = written["moved review"][-1]
    settlement = hooked_record.decode(last.value, last.headers).settlement
    assert settlement == hooked_record.Notice("old", 1, 99, is_settled=True, is_review=True)


def test_markers_prove_what_has_gone_back(written):
    [answer] = written["marker"]
    assert is_answer(answer.headers)
    assert {row.key for found in written.values() for row in found if row.topic == TOPICS.hooked} == {"2"}
