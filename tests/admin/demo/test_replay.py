"""The replay's own counting; the replay itself runs on a real stack in tests/live."""

from unittest.mock import AsyncMock

from admin.demo.readings import TOPICS, Reading
from admin.demo.replay import Subscriber, _connect, deliveries_of
from admin.stack.gateway import MqttAddress
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Publish


def test_expected_delivery_count() -> None:
    readings = [Reading(topic, "", b"") for topic in TOPICS]
    assert deliveries_of(readings) == 3 * (1 + 2 + 2)
    assert deliveries_of(readings, roamers=1) == 3 * (1 + 2 + 2) + 2


def test_a_subscriber_is_complete_with_the_end_of_its_last_topic() -> None:
    subscriber = Subscriber("weather/#", 1, open_topics=set(TOPICS))
    subscriber.take(Publish(TOPICS[0], b"reading", 1))
    for topic in TOPICS:
        assert not subscriber.complete.is_set()
        subscriber.take(Publish(topic, b"end of the replay", 1))
    assert subscriber.complete.is_set()
    assert [arrival.payload for arrival in subscriber.arrivals] == [b"reading"]


async def test_a_client_retries_while_the_gateway_rejects_it(monkeypatch):
    connect = AsyncMock(side_effect=[ConnectionLostError("server unavailable"), "client"])
    monkeypatch.setattr(Client, "connect", connect)
    assert await _connect("a", MqttAddress("gw1", "fake", 1)) == "client"
