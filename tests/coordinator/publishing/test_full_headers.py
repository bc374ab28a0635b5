"""Publishes to a topic with many new subscribers."""

import asyncio

import pytest
from confluent_kafka import KafkaError

from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.publish_record import decode_routes
from sluicemq.contracts.route_table import DEVICE
from tests.edge.gateway.publish.harness import Setting
from tests.live.peers import eventually

TOPIC = "t" * 44
PARTITIONS = 3


def fleet(size):
    setting = Setting(64 << 20)
    for number in range(size):
        setting.routes.add(1, number, TOPIC, f"{number:036}", DEVICE)
    setting.routes.advance(1, size)
    return setting


def header(setting, position, name):
    return dict(setting.kafka.appended[position][1]).get(name)


@pytest.mark.parametrize(("size", "payload"), [(2_185, 1 << 20), (17_000, 100)])
async def test_routes_may_fill_the_record(size, payload):
    setting = fleet(size)
    setting.publish(1, payload=bytes(payload), topic=TOPIC)
    setting.release()
    assert len(set(decode_routes(header(setting, 0, "routes")))) == size


async def test_the_older_routes_give_way_behind_a_durable_fence():
    setting = fleet(50_000)
    kafka = setting.kafka
    setting.publish(1, payload=b"first", topic=TOPIC)
    setting.publish(2, payload=b"second")
    setting.release()
    rejection = KafkaError(KafkaError.NOT_ENOUGH_REPLICAS)
    for number, (fence, error) in enumerate(
        [(b"0,25000", rejection), (b"0,25000", None), (b"0,37500", None)]
    ):
        await eventually(lambda written=number * PARTITIONS: len(kafka.appended) > written, "a fence")
        for position in range(number * PARTITIONS, (number + 1) * PARTITIONS):
            await asyncio.sleep(0)
            assert len(kafka.appended) == (number + 1) * PARTITIONS
            assert header(setting, position, "fence") == fence
            kafka.acknowledge(position, error)
    await eventually(lambda: kafka.appended[-1][0], "the messages")
    assert [value for value, *_ in kafka.appended[-2:]] == [b"first", b"second"]
    carried = {int(route.node) for route in decode_routes(header(setting, -2, "routes"))}
    assert carried == set(range(37_500, 50_000))


async def test_properties_that_leave_no_room_for_routes_are_rejected():
    setting = fleet(0)
    setting.publish(1, properties=Properties(user_properties=(("", ""),) * 100_000))
    setting.release()
    assert (setting.kafka.appended, setting.connection.confirmed) == ([], [(1, ReasonCode.QUOTA_EXCEEDED)])
