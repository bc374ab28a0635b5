"""`mqtt_messages`, and the parts of `sluicemq.spark` that need the full package, on a real Kafka, without gateways."""

import re
from datetime import UTC, datetime, timedelta

import pytest

import sluicemq.spark as mqtt
from routing.messages.writer import BatchInboxWriter
from sluicemq.columns.publishing import encode_messages
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from tests.sluicemq.spark.messages import COLUMNS, inbox, publish

pytestmark = pytest.mark.integration

NOW = {"availableNow": True}


@pytest.fixture
def cluster(broker):
    return {"kafka": broker.bootstrap, "topic_prefix": broker.topics.prefix}


def write_with_the_data_source(messages, **options):
    messages.write.format("mqtt_messages").options(**options).mode("append").save()


def test_the_data_source_writes_every_field(spark, broker, cluster):
    full = ("a/ü", "x", 2, False, 60, 1, "text/plain", "answers", b"\0\xff", {"k": "v"})
    write_with_the_data_source(
        spark.createDataFrame([full, ("b", *[None] * 9)], COLUMNS), qos=1, retain=True, **cluster
    )
    properties = MessageProperties(60, None, 1, "text/plain", "answers", b"\0\xff", (("k", "v"),))
    assert inbox(broker) == [
        PublishRecord("a/ü", b"x", qos=2, properties=properties),
        PublishRecord("b", b"", qos=1, retain=True),
    ]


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


@pytest.mark.long
def test_both_writers_reject_the_same_rows(spark):
    rows = [{"topic": "t", "payload": ""} | fields for fields, _ in INVALID]
    rows.append({"topic": "$delayed/5/t", "payload": ""})
    # One plan, with a partition for each row.
    table = spark.createDataFrame(spark.sparkContext.parallelize(rows, len(rows)), COLUMNS)
    encoded = encode_messages(table, 0, False, 100_000).rdd
    python = BatchInboxWriter("", "", {}, 100_000, 0, False)
    for number, (_, reason) in enumerate(INVALID):
        with pytest.raises(Exception, match=re.escape(reason)):
            spark.sparkContext.runJob(encoded, list, [number])
        with pytest.raises(ValueError, match=re.escape(reason)):
            python._encode(rows[number])
    (valid,) = spark.sparkContext.runJob(encoded, list, [len(INVALID)])
    assert valid.key.encode() == python._encode(rows[-1])[0] == b"$delayed/5/t"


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
    soon = datetime.now(UTC) + timedelta(seconds=1)
    assert replay.messages(timedelta(minutes=5), soon).count() == 1
    assert replay.table(as_of=soon).subscriptions.count() == 1


def test_a_batch_ends_at_its_call_and_reads_only_its_range(spark, broker, cluster):
    for number in range(3):
        broker.write(b"t", b"%d" % number, [], 0)
    broker.flush()
    messages = mqtt.read(spark, start={0: 2, 1: 0}, schema="int", **cluster)
    publish(broker, "later")
    assert [row.data for row in messages.collect()] == [2]
    plan = messages._jdf.queryExecution().executedPlan().toString()
    assert "-> 2" in plan  # the start offset
    assert "Python" not in plan
