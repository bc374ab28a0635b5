"""A task stops at a fence that its table does not meet, and at nothing else."""

import pytest
from pyspark.errors import PySparkException

from routing.failures import Failure
from routing.hooks.configuration import read_configuration
from routing.hooks.hooks import Hooks
from routing.pipeline import route
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND, encode_fence_headers
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.router_steps.routed import ReroutedRange
from tests.routing import rows
from tests.routing.running import running_router

pytestmark = pytest.mark.integration

TOPICS = KafkaTopics("p")
START = 1 << 40
HOOKS = """
[[transformations]]
sql = "SELECT * FROM messages WHERE topic = 'other'"

[[rules]]
name = "copy"
number = 1
sql = "SELECT topic, payload FROM messages"
"""


def fence(*versions, **fields):
    headers = encode_fence_headers(versions)
    return {
        "key": PROBE_KEY.encode(),
        "value": None,
        "headers": headers,
        "partition": 1,
        "offset": START,
    } | fields


def plan(spark, *records, **options):
    """Routes with a table of the versions (10, 20)."""
    versions = (
        {"route_key": PROBE_KEY, "kind": PROBE_KIND, "table_partition": number, "table_version": version}
        for number, version in enumerate((10, 20))
    )
    publishes = rows.publishes(spark, *records).selectExpr("*", "timestamp_seconds(0) AS timestamp")
    table = rows.routes(spark, ("t", "n1"), *versions)
    return route(publishes, table, (), TOPICS, 1, **{"fences_from": {0: 0, 1: START}} | options)


def assert_fenced(records):
    with pytest.raises(PySparkException, match=f"fence at 1:{START}") as raised:
        records.collect()
    assert Failure.of(raised.value).is_fenced


def test_no_filter_of_the_plan_hides_a_fence(spark, tmp_path):
    (file := tmp_path / "hooks.toml").write_text(HOOKS)
    hooks, backlog = Hooks(read_configuration(file)), ReroutedRange({TOPICS.shares}, {1: START + 1})
    assert_fenced(plan(spark, fence(11, 0), hooks=hooks, backlog=backlog, quarantine={TOPICS.persisted}))


def test_met_earlier_and_malformed_fences_pass(spark):
    junk = (None, b"", b",", b"x,y", b"\xff", b"-1", b"9" * 30, b"1,2,99")
    records = plan(
        spark,
        fence(10, 20),
        fence(10, 20, partition=7),
        fence(99, 99, offset=START - 1),
        fence(headers=None),
        fence(headers=[("node", b"99,99")]),
        *(fence(headers=[("fence", value)]) for value in junk),
        fence(99, 99, key=b"t"),  # a message
    )
    assert [row.topic for row in records.collect()] == [TOPICS.downlink("n1")]
    text = records._jdf.queryExecution().executedPlan().toString()
    interpreted = [line.lstrip(" :+-").split()[0] for line in text.splitlines() if "lambda" in line]
    assert interpreted == [
        "BroadcastHashJoin",
        "Generate",
    ]  # they multiply rows; the fence's check stays compiled
    assert not Failure(text).is_fenced


def test_a_replay_ignores_fences(spark):
    assert len(plan(spark, fence(99, 99), {}, fences_from=None).collect()) == 1


@pytest.mark.long
def test_a_real_time_query_stops_at_a_fence_and_its_replacement_passes(spark, broker, tmp_path):
    broker.create_nodes("n1")
    broker.subscribe("c1", "t", "n1")
    broker.write(b"t", b"before", [], 0)
    broker.flush()
    with running_router(spark, broker, tmp_path, batch_seconds=600) as router:
        records = broker.records(broker.topics.downlink("n1"), seconds=120)
        assert next(records).value == b"before"
        broker.subscribe("c2", "new/+", "n1")
        broker.flush()
        broker.write(PROBE_KEY.encode(), None, encode_fence_headers([99, 99]), 0)  # no table will meet it
        broker.write(b"new/1", b"pruned", [], 0)
        broker.write(b"t", b"after", [], 0)
        broker.flush()
        values = (record.value for record in records if record.value != b"before")
        assert [next(values), next(values)] == [b"pruned", b"after"]
        assert router.supervisor.cold_starts == 2
        assert not router.supervisor.stats.last_failure
