"""`retained` agrees with the broker's own view, on what the broker's encoders write."""

import random
import time

import pytest

import sluicemq.spark as mqtt
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from tests.recipes import block_with
from tests.sluicemq.spark.messages import drain
from tests.sluicemq.spark.sparkplug import Encoder

pytestmark = pytest.mark.integration


@pytest.fixture
def retain(broker, monkeypatch):
    topic = broker.topics.retained
    broker.create(*(wanted for wanted in broker.topics.shared() if wanted.name == topic))
    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", broker.topics.prefix)

    def retain(*updates):
        for update in updates:
            broker.retain(update)
        broker.flush()

    return retain


def test_the_newest_publish_of_each_topic_counts_unless_it_is_deleted_or_expired(spark, broker, retain):
    choice, now_ms, view = random.Random(1), round(time.time() * 1_000), RetainedView()
    updates = []
    for offset in range(600):
        expiry = choice.choice((None, None, 1, 86_400))
        properties = MessageProperties(expiry, expiry and now_ms - 60_000)
        payload = choice.choice((b"", b'{"celsius": %d}' % offset, b'{"celsius": %d}' % offset))
        topic = f"sensors/{choice.randrange(100)}/{choice.choice(('temp', 'other'))}"
        updates.append(
            RetainedRecord(
                PublishRecord(topic, payload, "c", qos=1, retain=True, properties=properties), 0, offset
            )
        )
    choice.shuffle(updates)  # Several nodes write them.
    moved = RetainedRecord(
        PublishRecord("sensors/moved/temp", b'{"celsius": 1}', "c", qos=1, retain=True), 1, 1
    )
    updates += RetainedRecord(PublishRecord(moved.topic, b'{"celsius": 9000}'), 0, 9_000), moved
    for update in updates:
        view.take(update, now_ms)
    view.expire(now_ms)
    retain(*updates)
    broker.producer.produce(broker.topics.retained, b"from another producer", b"sensors/moved/temp")
    broker.flush()

    names = {"mqtt": mqtt, "spark": spark, "kafka": broker.bootstrap}
    exec(block_with("spark.md", "mqtt.retained("), names)  # noqa: S102
    rows = names["latest"].collect()
    expected = [held for held in view.find("sensors/+/temp") if held]
    assert len(expected) > 20
    assert sorted((row.topic, row.partition, row.offset, row.data.celsius) for row in rows) == sorted(
        (held.topic, held.partition, held.offset, held.offset) for held in expected
    )
    assert {(row.retain, row.qos, row.client_id) for row in rows} == {(True, 1, "c")}
    read = mqtt.read(spark, "sensors/+device/temp", schema="celsius double", kafka=broker.bootstrap)
    assert names["latest"].dtypes == read.dtypes


def test_a_job_that_starts_after_the_births_resolves_aliases(spark, broker, retain, tmp_path):
    node = Encoder(1_700_000_000_000)

    def certify(*births):
        records = (PublishRecord(f"$sparkplug/certificates/{topic}", payload) for topic, payload in births)
        retain(*(RetainedRecord(record, 0, time.time_ns()) for record in records))

    def publish(*messages):
        for topic, payload in messages:
            broker.publish(topic, payload)
        broker.flush()

    def values(rows):
        return [(row.name, row.value_long) for row in sorted(rows, key=lambda row: row.value_long or 0)]

    certify(node.birth({"speed": ("INT32", 0)}), node.birth({"level": ("INT32", 0)}, "tank"))
    names = {"mqtt": mqtt, "spark": spark, "kafka": broker.bootstrap}
    exec(block_with("sparkplug.md", "births=births"), names)  # noqa: S102
    publish(node.data({"speed": 1}), node.data({"level": 2}, "tank"))
    assert values(drain(names["metrics"], tmp_path)) == [("speed", 1), ("level", 2)]

    # The next birth gives the first alias to another metric, and must not rename what came before it.
    rebirth = node.birth({"torque": ("INT32", 3)})
    certify(rebirth)
    publish(rebirth, node.data({"torque": 4}))
    batch = mqtt.sparkplug_metrics(
        mqtt.read(spark, "spBv1.0/#", kafka=broker.bootstrap), births=names["births"]
    )
    assert values(batch.collect()) == [(None, None), ("level", 2), ("torque", 3), ("torque", 4)]
