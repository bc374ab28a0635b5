"""`write` and `write_stream` on a real Kafka, without gateways."""

import pytest
from pyspark.errors import StreamingQueryException
from pyspark.sql import functions as F  # noqa: N812

import sluicemq.spark as mqtt
from sluicemq.columns.published import published_columns
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.kafka_config.errors import KafkaConfigError
from tests.sluicemq.spark.messages import COLUMNS, NOW, inbox, publish

pytestmark = pytest.mark.integration


def test_every_field_is_written(spark, broker, cluster):
    full = ("a/ü", "x", 2, False, 60, 1, "text/plain", "answers", b"\0\xff", {"k": "v"})
    mqtt.write(spark.createDataFrame([full, ("b", *[None] * 9)], COLUMNS), qos=1, retain=True, **cluster)
    properties = MessageProperties(60, None, 1, "text/plain", "answers", b"\0\xff", (("k", "v"),))
    assert inbox(broker) == [
        PublishRecord("a/ü", b"x", qos=2, properties=properties),
        PublishRecord("b", b"", qos=1, retain=True),
    ]


def test_numbers_have_no_needless_exponent(spark, broker, cluster):
    texts = ["12345678.0", "-123456789012.25", "0.00012", "21.5", "0.0", "1.0E21", "1.0E-7", "NaN"]
    rows = spark.createDataFrame(
        [("t", float(text), n) for n, text in enumerate(texts)], "topic string, payload double, n int"
    )
    mqtt.write(rows, order_by="n", **cluster)
    assert [record.payload.decode() for record in inbox(broker)] == texts


def test_a_mistyped_prefix_is_an_error(spark, cluster):
    with pytest.raises(Exception, match=r"mistyped\.msg\.inbox is missing"):
        mqtt.write(spark.sql("SELECT 't' AS topic, 1 AS payload"), **cluster | {"topic_prefix": "mistyped"})


def test_a_stream_publishes_each_topic_in_order(spark, broker, cluster):
    publish(broker, *(f"in/{number * 37 % 100}" for number in range(100)))
    stream = mqtt.read_stream(spark, "in/+n", start="earliest", **cluster)
    rows = stream.selectExpr("'out/' || int(n) % 2 AS topic", "n AS payload")
    mqtt.write_stream(rows, order_by="int(payload)", trigger=NOW, **cluster).awaitTermination()
    assert [int(record.payload) for record in inbox(broker)] == [*range(0, 100, 2), *range(1, 100, 2)]


def test_a_named_query_continues_in_the_sessions_checkpoint_folder(spark, broker, cluster, tmp_path):
    def run(**options):
        stream = mqtt.read_stream(spark, "in/+n", start="earliest", **cluster)
        rows = stream.selectExpr("'out' AS topic", "n AS payload")
        mqtt.write_stream(rows, trigger=NOW, **options, **cluster).awaitTermination()

    spark.conf.set("spark.sql.streaming.checkpointLocation", str(tmp_path))
    try:
        with pytest.warns(UserWarning, match="a restart skips messages"):
            run()
        for number in (1, 2):
            publish(broker, f"in/{number}")
            run(name="copies")
    finally:
        spark.conf.unset("spark.sql.streaming.checkpointLocation")
    assert [record.payload for record in inbox(broker)] == [b"1", b"2"]


def test_payloads_of_other_types_become_text(spark, broker, cluster):
    for topic, payload in (("a", "named_struct('c', 1.5)"), ("b", "21")):
        mqtt.write(spark.range(1).selectExpr(f"'{topic}' AS Topic", f"{payload} AS payload", "id"), **cluster)
    assert [record.payload for record in inbox(broker)] == [b'{"c":1.5}', b"21"]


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
        return [record.payload for record in inbox(broker)]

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
    assert [record.payload for record in inbox(broker)] == [b"0", b"1", b"0", b"1", b"2"]


def test_an_invalid_topic_ends_a_stream_with_an_error_that_shows_it(spark, broker, cluster):
    publish(broker, "in/1")
    stream = mqtt.read_stream(spark, start="earliest", **cluster).selectExpr(
        "topic || '/+' AS topic", "payload"
    )
    with pytest.raises(StreamingQueryException, match=r'Cannot publish to "in/1/\+"'):
        mqtt.write_stream(stream, trigger=NOW, **cluster).awaitTermination()


def test_invalid_rows_are_diverted_and_counted(spark, broker, cluster, unique, tmp_path):
    broker.create(rejected := KafkaTopic(unique("rejected"), 1, {"cleanup.policy": "compact"}))
    publish(broker, "in/1", "in/2", "in/3")
    stream = mqtt.read_stream(spark, "in/+n", start="earliest", **cluster)
    rows = stream.selectExpr("'out/' || nullif(n, '2') AS topic", "n AS payload")
    query = mqtt.write_stream(rows, divert=rejected.name, checkpoint=tmp_path, trigger=NOW, **cluster)
    query.awaitTermination()
    observed = query.recentProgress[0]["observedMetrics"]["mqtt"]
    assert (
        observed["values"][0] if "values" in observed else observed["diverted"]
    ) == 1  # Connect has a list

    batch = spark.range(2).selectExpr("'out/4' AS topic", "repeat('4', int(1 + id * 2e6)) AS payload", "id")
    mqtt.write(batch, divert=rejected.name, order_by="id", **cluster)
    assert [record.payload for record in inbox(broker)] == [b"1", b"3", b"4"]
    keyless, large = broker.records_so_far(rejected.name)
    assert keyless.value == b"2"
    assert b"a topic must have" in dict(keyless.headers)["diverted-reason"]
    assert (large.key, large.value, large.headers[-1]) == (b"out/4", b"4" * 200, ("diverted-cut", b"1"))

    with pytest.raises(ValueError, match="of your own"):
        mqtt.write(batch, divert=broker.topics.inbox, **cluster)
    with pytest.raises(Exception, match=r"mistyped.*: create it"):
        mqtt.write(batch, divert="mistyped", **cluster)


def test_first_mistakes_name_their_remedy(spark, cluster):
    with pytest.raises(ValueError, match="use write_stream"):
        mqtt.write(mqtt.read_stream(spark, **cluster), **cluster)
    with pytest.raises(ValueError, match=r"use write$"):
        mqtt.write_stream(mqtt.read(spark, **cluster), **cluster)
    with pytest.raises(KafkaConfigError, match='pass kafka="HOST:PORT"'):
        mqtt.read(spark)
    with pytest.warns(UserWarning, match="wildcards are"):
        mqtt.read(spark, "city/*", **cluster)
