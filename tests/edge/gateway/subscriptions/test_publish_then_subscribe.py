"""A subscription does not apply to what its client published before it, even if the node has that route (I15)."""

from edge.gateway.matching.local import Subscription
from tests.edge.gateway.delivery import test_fanout
from tests.edge.gateway.publish import test_ingress


async def test_an_earlier_publish_reaches_only_earlier_subscribers():
    early, publisher = test_fanout.FakeClient("early"), test_fanout.FakeClient("p")
    node = test_fanout.Setting(early, publisher)
    node.subscribe("early", "t", Subscription(1))
    publishing = test_ingress.Setting(on_durable=node.deduplication.published)
    publishing.publish(1)
    publishing.release()
    publishing.kafka.acknowledge(0, place=(0, 5))
    node.subscribe("p", "t", Subscription(1))
    for offset in (5, 6):
        node.take(test_fanout.Sent((0, offset), "t"), "t")
    assert [packet.payload for packet in early.publishes()] == [b"0:5", b"0:6"]
    assert [packet.payload for packet in publisher.publishes()] == [b"0:6"]


async def test_a_delivery_report_without_an_offset_is_acknowledged():
    publishing = test_ingress.Setting(on_durable=test_fanout.Setting().deduplication.published)
    publishing.publish(1)
    publishing.release()
    publishing.kafka.acknowledge(0, place=(0, None))
    assert publishing.connection.confirmed == [(1, 0)]
