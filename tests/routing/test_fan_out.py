"""The router's memory does not depend on how many records one message produces (I24).

Each case produces more bytes from one message than the tests' JVM has heap.
"""

import itertools
import json

import pytest
from pyspark.sql import Observation
from pyspark.sql import functions as F  # noqa: N812

from routing.hooks.configuration import read_configuration
from routing.hooks.hooks import Hooks
from routing.pipeline import route
from routing.size_guard import SizeLimits
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.topics import Shape
from tests.routing.rows import publishes, routes

pytestmark = pytest.mark.integration

MIB = 1 << 20
QOS_1 = ("qos", b"1")


def count_routed(records, table, shapes=(), **options):
    """Write whole rows, as to Kafka. `count` would let Spark omit the payload."""
    routed = route(
        records, table, shapes, KafkaTopics(), 1, limits=SizeLimits(LARGEST_RECORD_BYTES), **options
    )
    seen = Observation()
    routed.observe(seen, F.count("*").alias("rows")).write.format("noop").mode("append").save()
    return seen.get["rows"]


def test_routes_in_the_table_and_in_band(spark):
    kinds = itertools.cycle(["device", "share", "app", "node"])
    targets = [{"node": f"n{number}", "kind": next(kinds)} for number in range(800)]
    in_band = json.dumps([{"filter": "new", **target} for target in targets]).encode()
    records = publishes(
        spark,
        {"key": b"known", "value": bytes(MIB), "headers": [QOS_1]},
        {"key": b"new", "value": bytes(MIB), "headers": [QOS_1, ("routes", in_band)]},
    )
    assert (
        count_routed(records, routes(spark, *({"route_key": "known", **target} for target in targets)))
        == 1_600
    )


@pytest.mark.long
def test_a_long_topic_with_many_deep_shapes(spark):
    levels = ["x" * 65_000, *"a" * 150]
    pairs = itertools.islice(itertools.combinations(range(1, len(levels)), 2), 10_000)
    shapes = [Shape(len(levels), plus, False) for plus in pairs]
    table = routes(spark, *((shape.candidate(levels), "n1") for shape in shapes[::1_000]))
    assert count_routed(publishes(spark, {"key": "/".join(levels).encode()}), table, shapes) == 10


@pytest.mark.long
def test_all_rules_match_a_large_message(spark, tmp_path):
    rule = """
        [[rules]]
        name = "r{0}"
        number = {0}
        sql = "SELECT 'out' AS topic, concat(payload, X'{0:02}') AS payload FROM messages WHERE topic = 't'"
    """
    file = tmp_path / "hooks.toml"
    file.write_text("".join(map(rule.format, range(1, 100))))
    records = publishes(spark, {"value": bytes(4 * MIB)}).withColumn(
        "timestamp", F.timestamp_seconds("offset")
    )
    table = routes(spark, ("t", "n1"), ("t", "n2"))
    assert count_routed(records, table, hooks=Hooks(read_configuration(file))) == 2 + 99
