"""The router reports what it drops."""

import pytest

from routing import job
from routing.report_log import ReportLog
from routing.size_guard import SizeLimits, drop_oversize
from routing.supervision.generations import Generation
from routing.supervision.planning import QueryPlan
from routing.supervision.survey import Survey
from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.contracts import drop_record
from sluicemq.contracts.drop_record import MISSING_TOPIC, OVERSIZE, Drop
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.publish_record import QOS_HEADERS, RouteHit, routes_header
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.router_steps.drops import reported_to

pytestmark = pytest.mark.integration


def test_a_rules_oversize_records_are_reported(spark):
    rows = [(topic, "k", bytes(size), [], 3, size) for topic in "abc" for size in (1, 20_000)]
    ddl = f"topic string, key string, value binary, headers {HEADERS_DDL}, partition int, offset bigint"
    found = drop_oversize(
        spark.createDataFrame(rows, ddl), {"a": 10_000, "b": 10_000}, reported_to("drops")
    ).collect()
    assert [row.topic for row in found] == ["a", "drops", "b", "drops", "c", "c"]
    assert drop_record.decode(found[1].value) == Drop(OVERSIZE, 3, 20_000, "a")


@pytest.mark.system
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "routes", [5, pytest.param(10**7, marks=pytest.mark.long)], ids=["table in the driver", "data source"]
)
def test_drops_are_reported_while_a_real_time_batch_runs(spark, broker, tmp_path, monkeypatch, routes):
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
    for key, payload in (
        (b"a", b"1"),
        (b"a", bytes(200_000)),
        (b"b", bytes(200_000)),
        (b"a", b"2"),
        (b"end", b"3"),
    ):
        broker.write(key, payload, [QOS_HEADERS[1]], 0)
    broker.flush()
    starts, downlink, gone = {0: 0, 1: 0}, broker.topics.downlink, broker.topics.application("gone")
    plan = QueryPlan(
        exact_guard=True,
        generation=Generation(2, starts, paused={broker.topics.application("paused"): starts}),
        missing=frozenset([gone, downlink("restored")]),
        source_ends=starts,
        checkpoint=tmp_path / "generation",
        survey=Survey(frozenset(), frozenset([gone]), routes),
    )
    settings = job.Settings(broker.bootstrap, "realtime", 5, broker.topics, tmp_path)
    reports = ReportLog(broker.bootstrap, broker.topics.of_drops()).prepare()
    query = job.prepare_query(spark, settings, plan, keep=reported_to(reports)).start()
    try:
        records = broker.records(downlink("n1"), seconds=120)
        values = (record.value for record in records if not is_answer(record.headers))
        assert [next(values) for _ in range(3)] == [b"1", b"2", b"3"]
        drops = []
        for record in broker.records(reports):
            drops.append(drop_record.decode(record.value))
            if drops[-1].offset == 4:
                break
        assert {(drop.reason, drop.offset) for drop in drops} == {
            (MISSING_TOPIC, 1),
            (OVERSIZE, 2),
            (MISSING_TOPIC, 4),
        }
        assert drops[-1] == Drop(MISSING_TOPIC, 0, 4, gone)
    finally:
        query.stop()
