"""The router counts what it drops."""

import pytest

from contracts.probe_record import is_answer
from contracts.publish_record import QOS_HEADERS, RouteHit, routes_header
from routing import job
from routing.drop_counts import DropCounts
from routing.size_guard import SizeLimits, drop_oversize
from routing.supervision.generations import Generation
from routing.supervision.planning import QueryPlan
from routing.supervision.survey import Survey
from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.formats.message_table import PROBE_KEY


def counts(drops):
    [family] = drops.collect()
    return {sample.labels["reason"]: sample.value for sample in family.samples}


def test_a_rules_oversize_records_are_counted(spark):
    rows = [(topic, "k", bytes(size), []) for topic in "abc" for size in (1, 20_000)]
    records = spark.createDataFrame(rows, f"topic string, key string, value binary, headers {HEADERS_DDL}")
    drops = DropCounts(spark)
    assert len(drop_oversize(records, {"a": 10_000, "b": 10_000}, drops.keep).collect()) == 4
    assert counts(drops) == {"missing_topic": 0, "oversize": 2}


@pytest.mark.system
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "routes", [5, pytest.param(10**7, marks=pytest.mark.long)], ids=["table in the driver", "data source"]
)
def test_drops_are_counted_while_a_real_time_batch_runs(spark, broker, tmp_path, monkeypatch, routes):
    monkeypatch.setattr(job, "size_limits", lambda *_: SizeLimits(300_000))
    broker.create_nodes("n1")
    broker.create(broker.topics.of_application("paused"))
    for name in ("gone", "paused"):
        broker.subscribe(name, "a", "restored", qos=1, kind="app", target=name)
    broker.subscribe("at-n1", "a", "n1")
    broker.subscribe("at-n1", "end", "n1")
    broker.write(
        PROBE_KEY.encode(), b"", [QOS_HEADERS[1], routes_header([RouteHit(PROBE_KEY, "gone", "app")])], 0
    )
    for key, payload in ((b"a", b"1"), (b"a", bytes(200_000)), (b"b", b""), (b"a", b"2"), (b"end", b"3")):
        broker.write(key, payload, [QOS_HEADERS[1]], 0)
    broker.flush()
    starts, downlink, drops = {0: 0, 1: 0}, broker.topics.downlink, DropCounts(spark)
    plan = QueryPlan(
        exact_guard=True,
        generation=Generation(2, starts, paused={broker.topics.application("paused"): starts}),
        missing=frozenset([broker.topics.application("gone"), downlink("restored")]),
        source_ends=starts,
        checkpoint=tmp_path / "generation",
        survey=Survey(frozenset(), frozenset(), routes),
    )
    settings = job.Settings(broker.bootstrap, None, "realtime", 5, broker.topics, tmp_path)
    query = job.prepare_query(spark, settings, plan, keep=drops.keep).start()
    try:
        records = broker.records(downlink("n1"), seconds=120)
        values = (record.value for record in records if not is_answer(record.headers))
        assert [next(values) for _ in range(3)] == [b"1", b"2", b"3"]
        assert counts(drops) == {"missing_topic": 2, "oversize": 1}
    finally:
        query.stop()
