"""Every delivery passes the receiver's present rules, whatever subscription or rules have brought it there."""

import pytest

from edge.gateway.matching.local import Subscription
from edge.mqtt.packets import PubAck
from edge.mqtt.writing import write_packet
from sluicemq.formats.mount_points import MountPoint
from sluicemq.identity.answers import Rules
from tests.edge.gateway.access.test_withholding import admit
from tests.edge.gateway.delivery import test_fanout as fanout
from tests.edge.gateway.delivery.applications import test_feed as application

ONLY_BOB = Rules(subscribe=("(?filter)bob/#",))


async def test_a_message_that_was_sent_under_other_rules_is_not_sent_again():
    here = application.Setting(sent=range(4))
    admit(here.client, ONLY_BOB)
    here.client.subscriptions = {}
    here.take(0, 1, 2, topic="ann/door-code", filter="ann/#")
    here.take(3, topic="bob/door-code", filter="bob/#")
    assert here.sent() == [(3, True)]


async def test_a_message_that_waits_for_the_window_passes_the_new_rules():
    client = fanout.FakeClient("c", window=1)
    here = fanout.Setting(client)
    here.subscribe("c", "#", Subscription(1))
    topics = ["ann/1", "ann/2", "bob/1"]
    here.fanout.take(
        [fanout.record_of(fanout.Sent((0, at), topic, 1), "#") for at, topic in enumerate(topics)]
    )
    [first] = client.publishes()
    admit(client, ONLY_BOB)
    client.core.receive_data(write_packet(PubAck(first.packet_id), client.core.version), 0.0)
    assert [message.topic for message in client.publishes()] == ["bob/1"]


@pytest.mark.parametrize("tenant", ["", "acme"])
@pytest.mark.parametrize(
    ("rule", "filter", "topic", "is_received"),
    [
        ("a/.*", "a/#", "a", True),
        ("a/.*", "a/b", "a", False),
        ("a/[^/]+", "$share/g/a/+", "a/", True),
        (r"a/\+/b", "a/+/b", "a/x/b", True),
        (r"a/\+/b", "a/+/b", "a/x/c", False),
        ("a/.*", "#", "b", False),
    ],
)
async def test_a_pattern_allows_all_that_an_allowed_subscription_matches(
    rule, filter, topic, is_received, tenant
):
    client = fanout.FakeClient("c")
    if tenant:
        client.mount = MountPoint(tenant)
        filter = client.mount.filter(filter)
    client.filters = {filter}
    admit(client, Rules(subscribe=(rule,)))
    assert client.core.may_receive(topic) is is_received


@pytest.mark.parametrize("rules", [(".*", "(?deny)b/#"), ("(?filter)$SYS/#", "(?filter)a/#", "(?withhold)")])
async def test_many_allowed_messages_open_nothing_else(rules):
    client = fanout.FakeClient("c")
    client.filters = ["#", "a/#", "$SYS/#"]
    admit(client, Rules(subscribe=rules))
    for root in ("a", "$SYS/broker"):
        assert all(client.core.may_receive(f"{root}/{number}") for number in range(600))
    assert not any(map(client.core.may_receive, ("b/1", "$SYS/brokers/gw1/clients/pump/connected")))
