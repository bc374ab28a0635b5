"""A client's subscription quotas, and the maximum QoS."""

import pytest

from edge.mqtt.limits import ServerLimits
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.quotas import SUBSCRIPTIONS, QuotaUsage
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness, idle

FULL = ReasonCode.QUOTA_EXCEEDED


@pytest.fixture
def client():
    return FakeClient(".*", is_persistent=False)


async def subscribe(edge, client, *filters):
    edge.ask(client, *filters)
    await idle()
    return client.answers.pop()


@pytest.mark.parametrize("limit", [3, 300])
async def test_only_new_filters_above_the_quota_are_rejected(client, limit):
    edge = Harness(max_subscriptions=limit)
    quota = edge.subscribing.quota
    assert await subscribe(edge, client, *map(str, range(10 * limit))) == [1] * limit + [FULL] * 9 * limit
    assert len(edge.log.records) == limit
    assert quota.usage() == [QuotaUsage(SUBSCRIPTIONS, limit, limit, "c")]
    edge.unsubscribe(client, "0")
    assert await subscribe(edge, client, "nobody", "a", "a", "b", "1") == [0x87, 1, 1, FULL, 1]
    edge.subscribing.leave(client, False, lambda: None)
    await idle()
    assert not quota._totals
    assert not quota._nearly_full


async def test_the_limit_of_credentials_replaces_the_nodes_at_once(client):
    edge = Harness(max_subscriptions=1)
    client.max_subscriptions = 3
    assert await subscribe(edge, client, *"abcd") == [1, 1, 1, FULL]
    client.max_subscriptions = 2
    edge.unsubscribe(client, "a")
    assert await subscribe(edge, client, *"abc") == [FULL, 1, 1]
    assert not edge.subscribing.quota.usage()


@pytest.mark.parametrize(
    ("limit", "answers"),
    [
        ({"max_subscription_bytes": 100}, {"ü" * 40: 1, "b" * 19: FULL, "c" * 18: 1}),
        (
            {"max_filter_shapes": 2},
            {"a/+": 1, "+/" * 128: FULL, "#": 1, "+": FULL, "$share/g/b/+": 1, "c": 1},
        ),
        ({"max_subscriptions": 3}, {"$exclusive/a": 1, "$exclusive/b": FULL, "a": 1, "b": 1}),
    ],
)
async def test_bytes_shapes_and_claims_count(client, limit, answers):
    edge = Harness(exclusive=True, **limit)
    assert await subscribe(edge, client, *answers) == list(answers.values())
    assert await subscribe(edge, client, *answers) == list(answers.values())


@pytest.mark.mqtt(v5="3.2.2-10")
async def test_a_higher_qos_is_granted_at_the_maximum(client):
    edge, client.core.limits = Harness(), ServerLimits(maximum_qos=0)
    assert await subscribe(edge, client, "a") == [0]
    assert edge.log.qos("a") == [0]
