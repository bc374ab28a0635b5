"""The router's plan on Spark finds the recipients that plain Python finds. `make test` runs it in full."""

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pyspark.sql import SparkSession

from sluicemq.contracts.publish_record import PublishRecord, RouteHit
from sluicemq.contracts.publish_record import encode_headers as publish_headers
from sluicemq.contracts.route_table import DEVICE, NODE, NODE0, SHARE, takes
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats.topics import matches, shape_of
from tests.routing import rows
from tests.routing.test_pipeline import routed, way

level = st.sampled_from(["", "a", "b", "$x"])
topic = st.lists(level, min_size=1, max_size=4).map("/".join).filter(bool)
topic_filter = st.builds(
    lambda levels, tail: "/".join([*levels, "#"] if tail else levels),
    st.lists(st.one_of(level, st.just("+")), min_size=1, max_size=4),
    st.booleans(),
).filter(bool)


target = st.tuples(
    topic_filter, st.sampled_from([NODE, NODE0, DEVICE, SHARE]), st.sampled_from(["n1", "n2", "client/1"])
).filter(lambda route: route[1] == DEVICE or route[2] != "client/1")
WAYS = {DEVICE: "persisted", SHARE: "shared"}
message = st.tuples(topic, st.integers(0, 2), st.sets(target, max_size=3))


@settings(max_examples=6, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.lists(message, min_size=1, max_size=30), st.sets(target, min_size=1, max_size=30))
def test_the_join_agrees_with_the_oracle(
    spark: SparkSession,
    messages: list[tuple[str, int, set[tuple[str, str, str]]]],
    table: set[tuple[str, str, str]],
) -> None:
    shapes = {shape for f, _, _ in table if (shape := shape_of(f))}
    records = [
        PublishRecord(name, b"", qos=qos, routes=[RouteHit(f, to, kind) for f, kind, to in sorted(hits)])
        for name, qos, hits in messages
    ]
    publishes = rows.publishes(
        spark, *({"key": record.topic.encode(), "headers": publish_headers(record)} for record in records)
    )
    routes = rows.routes(spark, *({"route_key": f, "kind": kind, "node": to} for f, kind, to in table))
    found = sorted(
        (decode_route(row.headers).offset, *way(row)) for row in routed(publishes, routes, *shapes)
    )
    # A hit is not matched again: the gateway has done it.
    expected = sorted(
        (i, WAYS.get(kind, "downlink"), to, f)
        for i, (name, qos, hits) in enumerate(messages)
        for f, kind, to in {*(route for route in table if matches(route[0], name)), *hits}
        if takes(kind, qos)
    )
    assert found == expected
