"""Text that pages derive from API responses."""

from dataclasses import asdict

from admin.cluster.receivers import Message, RoutingContext, route_test
from admin.console.pages.route_test import _summary
from admin.console.pages.subscriptions import _delivered
from contracts.kafka_topics import KafkaTopics
from contracts.subscription_record import SubscriptionRecord


def test_truncated_groups_are_not_counted_as_clients():
    records = [SubscriptionRecord("c", "a", "gw1", 1, share_group=group) for group in (None, "f", "g", "h")]
    found = route_test(
        Message("a"), records, RoutingContext(KafkaTopics("tbmq"), lambda _: True, (), {}), most=2
    )
    assert _summary(asdict(found)) == "1 client and 3 share groups would receive it (list truncated)."


def test_an_unknown_subscription_kind_is_shown_verbatim():
    assert _delivered({"kind": "bridge", "is_online": True}).text == "bridge"
