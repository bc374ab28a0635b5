"""The parts of `sluicemq.spark` that need the full package, on a real Kafka."""

from datetime import UTC, datetime, timedelta

import pytest

import sluicemq.spark as mqtt
from tests.sluicemq.spark.messages import publish

pytestmark = pytest.mark.integration


@pytest.fixture
def cluster(broker):
    return {"kafka": broker.bootstrap, "topic_prefix": broker.topics.prefix}


def test_a_missing_or_unknown_option_is_reported(spark):
    with pytest.raises(Exception, match="mqtt_routes needs the option 'kafka'"):
        spark.read.format("mqtt_routes").load().collect()
    with pytest.raises(Exception, match=r"(?i)mqtt_routes has no option 'asOf': did you mean 'as_of'"):
        spark.read.format("mqtt_routes").option("asOf", "x").load()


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
