"""`read` and `read_stream` on a real Kafka."""

import time
from datetime import UTC, datetime, timedelta

import pytest
from pyspark.sql import functions as F  # noqa: N812

import sluicemq.spark as mqtt
from tests.sluicemq.spark.messages import drain

pytestmark = pytest.mark.integration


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
    assert topics(start=now_ms // 1000 - 900) == topics(start=now_ms - 900_000) == ["s/10"]
    assert topics(start=timedelta(minutes=1)) == topics(start="latest") == topics(end="earliest") == []
    assert topics(start={0: 2, 1: 0}, end={0: 3, 1: 0}) == ["s/20"]
    with pytest.raises(ValueError, match="is after end"):
        topics(start="latest", end="earliest")
    with pytest.raises(ValueError, match="no time zone"):
        topics(start=datetime(2026, 1, 1))
    with pytest.raises(TypeError, match="'kafak'"):
        topics(kafak="x")


def test_every_column_is_decoded(spark, broker, cluster):
    headers = [("qos", b"2"), ("client-id", b"\xff"), ("user-property:k", b"v"), ("message-expiry", b"60")]
    broker.write(b"a/b", b"\0", headers)
    broker.write(b"\xff", b"no topic", [])
    broker.probe("gw1", 1)
    broker.flush()
    [row] = mqtt.read(spark, **cluster).collect()
    assert (row.topic, row.payload, row.qos, row.client_id) == ("a/b", b"\0", 2, None)
    assert (row.user_properties, row.message_expiry, row.event_time) == ([("k", "v")], 60, row.timestamp)


@pytest.mark.long
def test_one_wrong_clock_does_not_silence_a_windowed_stream(spark, broker, cluster, tmp_path):
    readings = mqtt.read_stream(
        spark, "s/+device", schema="time timestamp, celsius double", event_time="data.time", **cluster
    )
    windows = readings.withWatermark("event_time", "1 minute").groupBy(
        "device", F.window("event_time", "1 minute")
    )
    sums = windows.agg(F.sum("data.celsius").alias("sum")).select("device", "sum")
    began = int(time.time()) // 60 * 60 - 600

    def send(*readings):
        for device, at, celsius in readings:
            broker.publish(f"s/{device}", b'{"time":%d,"celsius":%d}' % (at, celsius))
        broker.flush()
        return sorted(drain(sums, tmp_path))

    assert send(("ms", began * 1000, 1), ("ahead", began + 86_400, 2), ("good", began, 4)) == []
    assert send(("good", began + 1, 8), ("good", began + 300, 16)) == [("good", 12), ("ms", 1)]


def test_a_newcomer_sees_patterns_and_gets_a_schema(spark, broker, cluster):
    for number in range(300):
        broker.publish("tele/plug_1/SENSOR", b'{"Time":"2026-01-02T03:04:05","ENERGY":{"Power":%d}}' % number)
    broker.publish("tele/plug_2/SENSOR", b'{"time":"2026-01-02T03:04:06","rare one":[1,2.5],"x":nan}')
    broker.publish("tele/plug_3/SENSOR", b"offline")
    broker.publish("door/\x1b[2J", b"open\nnow")
    broker.publish("camera", b"\xff\xd8")
    broker.publish("$aws/things/a", b"\x1f\x8b\x08")
    broker.publish("$SYS/broker/uptime", b"1")
    broker.flush()
    found = {row.pattern: row for row in mqtt.profile(spark, **cluster).collect()}
    assert found.pop("$aws/things/a").kinds == "gzip"
    assert list(found) == ["tele/+/SENSOR", "camera", "door/\\x1b[2J"]
    sensors, camera, door = found.values()
    assert (sensors.topics, sensors.messages, sensors.kinds) == (3, 302, "JSON object (301), text (1)")
    assert (camera.kinds, camera.example, door.example) == ("binary", "ff d8", "open\\nnow")

    schema = mqtt.infer_schema(spark, "tele/#", samples=10, **cluster)
    assert schema.lower().count("time timestamp") == 1
    typed = mqtt.read(spark, "tele/#", schema=schema, **cluster).where("size(errors) = 0 OR NOT malformed")
    totals = typed.agg(F.count("data.time"), F.sum("data.ENERGY.Power"), F.max("data.`rare one`"))
    assert totals.collect() == [(301, sum(range(300)), [1, 2.5])]
    with pytest.raises(ValueError, match="no JSON or text payloads"):
        mqtt.infer_schema(spark, "camera", start="earliest", **cluster)
