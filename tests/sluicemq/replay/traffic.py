"""Sample traffic, and who receives it."""

from typing import Any

import pytest
from pyspark.sql import DataFrame, SparkSession

from sluicemq.contracts.publish_record import RouteHit
from sluicemq.replay.replay import Replay
from tests.routing.broker import Broker

ADDED = {"client_id": "new", "filter": "city/+", "node": "n9", "qos": 2}


@pytest.fixture
def replay(spark: SparkSession, broker: Broker) -> Replay:
    """Subscriptions, messages (one with an in-band route) and a probe."""
    broker.subscribe("c1", "city/oslo", "n1", qos=1)
    broker.subscribe("d1", "city/#", "n1", qos=1, kind="device")
    broker.publish("city/oslo", b"1", qos=1)
    broker.publish("city/rome", b"2", [RouteHit("city/rome", "n2")], qos=0)
    broker.probe("gw1", 1)
    broker.publish("sea/north", b"3")
    broker.flush()
    return Replay(spark, broker.bootstrap, broker.topics)


def who(found: DataFrame) -> set[tuple[Any, ...]]:
    return {
        (row.topic, row.filter, row.kind, row.target, row.origin, row.client_id, row.qos)
        for row in found.collect()
    }


OSLO = {
    ("city/oslo", "city/oslo", "node", "n1", "table", "c1", 1),
    ("city/oslo", "city/#", "device", "d1", "table", "d1", 1),
}
ROME = {("city/rome", "city/#", "node", "n1", "table", "d1", 0)}
IN_BAND = {("city/rome", "city/rome", "node", "n2", "in-band", None, None)}
