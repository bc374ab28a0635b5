"""Publishes to a topic with many new subscribers."""

import pytest

from coordinator.subscriptions.pending_routes import RoutesTooLargeError
from coordinator.subscriptions.route_headers import RouteWaits
from edge.mqtt.packets import Publish
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.publish_record import decode_routes
from sluicemq.contracts.route_table import DEVICE
from tests.edge.gateway.publish.harness import FakeConnection, Setting
from tests.live.peers import eventually

TOPIC = "t" * 44


def fleet(size, max_held=64 << 20):
    setting = Setting(max_held)
    for number in range(size):
        setting.routes.add(0, number, TOPIC, f"{number:036}", DEVICE)
    setting.routes.advance(0, size)
    return setting


def subscribe_more(setting, numbers):
    for number in numbers:
        setting.routes.add(0, number, TOPIC, f"{number:036}", DEVICE)
    setting.routes.advance(0, numbers.stop)


def payloads(setting):
    return [value for value, _, _ in setting.kafka.appended]


def routes(setting, position):
    return decode_routes(dict(setting.kafka.appended[position][1]).get("routes"))


@pytest.mark.parametrize(("size", "payload"), [(2_185, 1 << 20), (17_000, 100)])
async def test_routes_may_fill_the_record(size, payload):
    setting = fleet(size)
    setting.publish(1, payload=bytes(payload), topic=TOPIC)
    setting.release()
    assert len(set(routes(setting, 0))) == size


async def test_a_publish_waits_in_order_until_its_routes_fit():
    setting = fleet(50_000)
    setting.publish(1, payload=b"first", topic=TOPIC)
    setting.publish(2, payload=b"second")
    setting.ingress.submit(FakeConnection("other"), Publish(TOPIC, b"QoS 0 takes node routes only"))
    setting.release()
    assert (len(payloads(setting)), setting.connection.confirmed) == (1, [])

    setting.publish(3, payload=b"third")  # reaches the barrier before the retry does
    setting.routes.prune(0, 49_000)
    await eventually(lambda: len(setting.waiting) == 2, "the retry")
    setting.publish(4, payload=b"fourth")
    setting.release()
    assert payloads(setting)[1:] == [b"first", b"second", b"third", b"fourth"]
    assert len(routes(setting, 1)) == 1_000
    for position in range(5):
        setting.kafka.acknowledge(position)
    assert setting.connection.confirmed == [(1, 0), (2, 0), (3, 0), (4, 0)]
    assert setting.ingress.held_bytes == setting.connection.held_bytes == 0


async def test_a_publish_waits_only_for_the_subscriptions_before_it():
    setting = fleet(50_000)
    setting.publish(1, payload=b"first", topic=TOPIC)
    setting.publish(2, payload=b"second", topic=TOPIC)
    setting.release()
    subscribe_more(setting, range(50_000, 100_000))
    setting.publish(3, payload=b"third", topic=TOPIC)
    setting.release()

    for loaded, written in ((50_000, [b"first", b"second"]), (100_000, [b"first", b"second", b"third"])):
        setting.routes.prune(0, loaded)
        await eventually(lambda: setting.waiting, "the retry")
        setting.release()
        assert payloads(setting) == written
        subscribe_more(setting, range(loaded + 50_000, loaded + 100_000))
    headers = [dict(headers) for _, headers, _ in setting.kafka.appended]
    assert [found["routes-version"] for found in headers] == [b"50000", b"50000", b"100000"]
    assert not any("routes" in found for found in headers)


@pytest.mark.parametrize(
    ("oldest", "end", "is_retained", "is_over"),
    [(9, 20, False, False), (10, 90_000, False, True), (10, 20, True, True), (10, 90_000, True, False)],
)
def test_a_message_that_is_read_again_remembers_when_it_began_to_wait(oldest, end, is_retained, is_over):
    waits = RouteWaits()
    assert waits.ended("early", RoutesTooLargeError({0: 10, 1: 0}, {0: 0}), is_retained=is_retained) is None
    later = RoutesTooLargeError({0: end, 1: 5}, {0: oldest, 1: 0})
    assert waits.ended("early", later, is_retained=is_retained) == ({0: 10, 1: 0} if is_over else None)
    assert waits.ended("late", later, is_retained=is_retained) is None


async def test_waiting_publishes_are_bounded_and_pause_no_other_client():
    setting = fleet(20_000, max_held=65_536)
    clients = [FakeConnection(str(number)) for number in range(33)]
    for client in clients:
        setting.ingress.submit(client, Publish(TOPIC, bytes(1_536), 1, packet_id=1))
        setting.release()
    assert (clients[0].confirmed, clients[-1].confirmed) == ([], [(1, ReasonCode.QUOTA_EXCEEDED)])
    setting.publish(1, payload=b"other")
    setting.release()
    assert (payloads(setting), setting.connection.is_reading) == ([b"other"], True)


async def test_properties_that_leave_no_room_for_routes_are_rejected():
    setting = fleet(0)
    setting.publish(1, properties=Properties(user_properties=(("", ""),) * 100_000))
    setting.release()
    assert (payloads(setting), setting.connection.confirmed) == ([], [(1, ReasonCode.QUOTA_EXCEEDED)])
