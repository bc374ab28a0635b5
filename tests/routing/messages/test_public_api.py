"""`sluicemq.spark` and `mqtt_messages` on a real Kafka, without gateways."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime, timedelta

import pytest
from pyspark.errors import StreamingQueryException
from pyspark.sql import functions as F  # noqa: N812

import sluicemq.spark as mqtt
from contracts.publish_record import MessageProperties, PublishRecord, decode
from routing.messages.inbox import published_columns
from routing.messages.publishing import encode_messages
from routing.messages.writer import BatchInboxWriter
from routing.routes.kafka import RouteLog

pytestmark = pytest.mark.live

COLUMNS = (
    "topic string, payload string, qos int, retain boolean, message_expiry long, payload_format int,"
    " content_type string, response_topic string, correlation_data binary, user_properties map<string,string>"
)
NOW = {"availableNow": True}


@pytest.fixture
def cluster(broker):
    return {"kafka": broker.bootstrap, "topic_prefix": broker.topics.prefix}


def inbox(broker):
    """The inbox's messages, in order for each topic."""
    partitions = range(RouteLog(broker.bootstrap, broker.topics.inbox).partitions())
    records = [one for number in partitions for one in broker.records_so_far(broker.topics.inbox, number)]
    return sorted((decode(one.key, one.value, one.headers) for one in records), key=lambda one: one.topic)


def publish(broker, *topics):
    for topic in topics:
        broker.publish(topic, topic.encode())
    broker.flush()


def write_with_the_data_source(messages, **options):
    messages.write.format("mqtt_messages").options(**options).mode("append").save()


def test_read_takes_filters_and_a_time_range(spark, broker, cluster):
    now_ms = int(time.time() * 1000)
    for minutes in (30, 20, 10):
        for topic in (b"s/%d" % minutes, b"$SYS/x"):
            broker.producer.produce(
                broker.topics.publishes, b"", topic, 0, timestamp=now_ms - minutes * 60_000
            )
    broker.flush()

    def topics(*filters, **options):
        return [row.topic for row in mqtt.read(spark, *filters, **options, **cluster).collect()]

    assert topics() == ["s/30", "s/20", "s/10"]
    assert topics("$SYS/#", start=timedelta(minutes=15)) == ["$SYS/x"]
    part = mqtt.read(
        spark, start=timedelta(minutes=25), end=datetime.now(UTC) - timedelta(minutes=15), **cluster
    )
    assert [row.topic for row in part.collect()] == ["s/20"]
    plan = part._jdf.queryExecution().executedPlan().toString()
    assert "-> 2" in plan  # the start offset
    assert "Python" not in plan
    with pytest.raises(ValueError, match="is after end"):
        topics(start="latest", end="earliest")
    with pytest.raises(ValueError, match="no time zone"):
        topics(start=datetime(2026, 1, 1))
    with pytest.raises(TypeError, match="'kafak'"):
        topics(kafak="x")


@pytest.mark.parametrize("write", [mqtt.write, write_with_the_data_source])
def test_writing_keeps_every_field(spark, broker, cluster, write):
    full = ("a/ü", "x", 2, False, 60, 1, "text/plain", "answers", b"\0\xff", {"k": "v"})
    write(spark.createDataFrame([full, ("b", *[None] * 9)], COLUMNS), qos=1, retain=True, **cluster)
    properties = MessageProperties(60, None, 1, "text/plain", "answers", b"\0\xff", (("k", "v"),))
    assert inbox(broker) == [
        PublishRecord("a/ü", b"x", qos=2, properties=properties),
        PublishRecord("b", b"", qos=1, retain=True),
    ]


def test_payloads_of_other_types_become_text(spark, broker, cluster):
    for topic, payload in (("a", "named_struct('c', 1.5)"), ("b", "21")):
        mqtt.write(spark.range(1).selectExpr(f"'{topic}' AS Topic", f"{payload} AS payload", "id"), **cluster)
    assert [one.payload for one in inbox(broker)] == [b'{"c":1.5}', b"21"]


INVALID = [
    ({"topic": "a/+"}, "a/+"),
    ({"topic": "a\0\n"}, "0\\n"),
    ({"topic": ""}, "Cannot publish"),
    ({"topic": None}, "Cannot publish"),
    ({"topic": "é" * 40_000}, "65535"),
    ({"topic": "$SYS/x"}, "reserved"),
    ({"topic": "$delayed/soon/a"}, "$delayed/soon/a"),
    ({"topic": "$delayed/1/$SYS/a"}, "reserved"),
    ({"qos": 3}, "qos is 3"),
    ({"message_expiry": -1}, "message_expiry is -1"),
    ({"response_topic": "#"}, "response_topic"),
    ({"content_type": "\0"}, "content_type"),
    ({"correlation_data": b"x" * 65_536}, "correlation_data"),
    ({"user_properties": {"k": None}}, "user property"),
    ({"payload": "x" * 200_000}, "packet limit is 100000"),
]


def test_both_writers_reject_the_same_rows(spark):
    rows = [{"topic": "t", "payload": ""} | fields for fields, _ in INVALID]
    rows.append({"topic": "$delayed/5/t", "payload": ""})
    table = spark.createDataFrame([row | {"n": n} for n, row in enumerate(rows)], f"{COLUMNS}, n int").cache()
    python = BatchInboxWriter("", "", {}, 100_000, 0, False)
    for number, (_, reason) in enumerate(INVALID):
        with pytest.raises(Exception, match=re.escape(reason)):
            encode_messages(table.where(F.col("n") == number), 0, False, 100_000).collect()
        with pytest.raises(ValueError, match=re.escape(reason)):
            python._encode(rows[number])
    (valid,) = encode_messages(table.where(F.col("n") == len(INVALID)), 0, False, 100_000).collect()
    assert valid.key.encode() == python._encode(rows[-1])[0] == b"$delayed/5/t"


def test_write_reports_an_invalid_topic_as_a_value_error(spark, cluster):
    with pytest.raises(ValueError, match=r'^Cannot publish to "alerts/#": a topic must have .*U\+0000$'):
        mqtt.write(spark.range(1).selectExpr("'alerts/#' AS topic", "id AS payload"), **cluster)


def test_the_columns_are_checked_before_writing(spark):
    def check(*columns):
        return published_columns(spark.range(1).selectExpr(*columns).schema)

    with pytest.raises(ValueError, match="needs the column payload, but the DataFrame has topic, value"):
        check("'a' AS topic", "1 AS value")
    with pytest.raises(ValueError, match="retain is int: make it a boolean"):
        check("'a' AS topic", "1 AS payload", "1 AS retain")
    with pytest.warns(UserWarning, match="did you mean retain"):
        check("'a' AS topic", "1 AS payload", "true AS retained")


def test_a_restart_repeats_only_the_unfinished_batch(spark, broker, cluster, tmp_path):
    publish(broker, "in/before")
    stream = mqtt.read_stream(spark, "in/+name", **cluster).selectExpr("'out' AS topic", "name AS payload")

    def run():
        mqtt.write_stream(stream, checkpoint=tmp_path, trigger=NOW, **cluster).awaitTermination()
        return [one.payload for one in inbox(broker)]

    publish(broker, "in/1")
    assert run() == [b"1"]
    publish(broker, "in/2")
    assert run() == [b"1", b"2"]
    for file in (tmp_path / "commits").glob("*1*"):  # as if it had crashed after writing that batch
        file.unlink()
    assert run() == [b"1", b"2", b"2"]


def test_a_task_that_runs_again_publishes_its_rows_again(spark, broker, cluster):
    rows = spark.range(0, 3, 1, 1).selectExpr("'t' AS topic", "id AS payload")
    with pytest.raises(ValueError, match="qos is 3"):
        mqtt.write(rows.withColumn("qos", F.when(F.col("payload") == 2, 3)), **cluster)
    mqtt.write(rows, **cluster)
    assert [one.payload for one in inbox(broker)] == [b"0", b"1", b"0", b"1", b"2"]


def test_an_invalid_topic_ends_a_stream_with_an_error_that_shows_it(spark, broker, cluster):
    publish(broker, "in/1")
    stream = mqtt.read_stream(spark, start="earliest", **cluster).selectExpr(
        "topic || '/+' AS topic", "payload"
    )
    with pytest.raises(StreamingQueryException, match=r'Cannot publish to "in/1/\+"'):
        mqtt.write_stream(stream, trigger=NOW, **cluster).awaitTermination()


def test_the_data_source_streams_in_and_out(spark, broker, cluster, tmp_path):
    publish(broker, "in/1", "other")
    stream = (
        spark.readStream.format("mqtt_messages").options(topic="in/+", start="earliest", **cluster).load()
    )
    writer = stream.writeStream.format("mqtt_messages").options(checkpointLocation=str(tmp_path), **cluster)
    writer.trigger(**NOW).start().awaitTermination()
    assert inbox(broker) == [PublishRecord("in/1", b"in/1", qos=1)]


@pytest.mark.parametrize(
    ("source", "option", "hint"), [("mqtt_messages", "topics", "topic"), ("mqtt_routes", "asOf", "as_of")]
)
def test_an_unknown_option_is_reported(spark, source, option, hint):
    with pytest.raises(Exception, match=f"(?i){source} has no option '{option}': did you mean '{hint}'"):
        spark.read.format(source).option(option, "x").load()


def test_routes_subscriptions_and_replay(spark, broker, cluster):
    broker.create_nodes("n1")
    broker.subscribe("c1", "a/+", "n1")
    publish(broker, "a/b")
    assert mqtt.routes(spark, **cluster).select("route_key", "node").collect() == [("a/+", "n1")]
    assert mqtt.subscriptions(spark, **cluster).select("client_id", "filter").collect() == [("c1", "a/+")]
    replay = mqtt.replay(spark, **cluster)
    (routed,) = replay.route(replay.messages(), replay.table(), "what-if").collect()
    assert routed.topic == "what-if.msg.downlink.basic.n1"
