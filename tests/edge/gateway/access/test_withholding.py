"""With the rule `WITHHOLD`, a wide subscription is accepted and no delivery path lets a denied topic through."""

from types import SimpleNamespace

import pytest

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.identities import Identity
from edge.gateway.matching.local import Subscription
from sluicemq.identity.answers import NO_RULES, Rules
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import WITHHOLD
from sluicemq.identity.rules import Permissions, check_rules
from tests.edge.gateway.delivery import test_fanout as fanout
from tests.edge.gateway.delivery.applications import test_feed as application
from tests.edge.gateway.subscriptions.retained import harness as retained

STRICT = Rules(subscribe=("(?filter)a/#", "(?deny)a/secret/#"))
WITHHOLDING = Rules(subscribe=(*STRICT.subscribe, WITHHOLD))
MANY = 1_500  # more than a window, a batch and the cache of topics


def admit(connection, rules=WITHHOLDING):
    Admitted(lambda _: None).add(connection, Identity("c", "u", "", rules))


@pytest.mark.parametrize(
    ("filter", "rule", "is_accepted"),
    [
        ("a/b/#", "(?filter)a/#", True),
        ("#", WITHHOLD, True),
        ("a/secret/+", None, True),
        ("$SYS/#", None, True),
        ("$share/g/a/#", WITHHOLD, True),
        ("$share/g/a/secret/#", None, False),
        ("$queue/b/#", None, False),
        ("$exclusive/a/#", None, False),
        ("$exclusive/a/b", "(?filter)a/#", True),
        ("a/#/b", None, False),
    ],
)
def test_which_subscriptions_are_accepted(filter, rule, is_accepted):
    permissions = Permissions(WITHHOLDING, "c", "u")
    assert (permissions.subscribe(filter), permissions.accepts(filter)) == (rule, is_accepted)
    assert Permissions(STRICT, "c", "u").accepts(filter) is (rule == "(?filter)a/#")


@pytest.mark.parametrize("rules", [Rules(publish=(WITHHOLD,)), Rules(subscribe=("(?filter)" + WITHHOLD,))])
def test_the_rule_is_rejected_where_it_has_no_meaning(rules):
    with pytest.raises(InvalidError, match="subscribe rule of its own"):
        check_rules(rules)


async def test_only_a_client_with_subscribe_rules_is_checked():
    client = fanout.FakeClient("c")
    for rules, is_checked in (
        (NO_RULES, False),
        (Rules(publish=()), False),
        (STRICT, True),
        (WITHHOLDING, True),
    ):
        admit(client, rules)
        assert (client.core.may_receive is not None) is is_checked
        assert client.core.withholds("a/secret") is is_checked


@pytest.mark.parametrize("qos", [0, 1, 2])
async def test_live_messages(qos):
    client, other = fanout.FakeClient("c"), fanout.FakeClient("other")
    admit(client)
    client.outflow = SimpleNamespace(take=iter([True]).__next__)  # fails if a withheld message uses the rate
    here = fanout.Setting(client, other)
    here.subscribe("c", "#", Subscription(qos))
    here.subscribe("other", "#", Subscription(0))
    topics = [*(f"a/secret/{number}" for number in range(MANY)), "b", "a/b"]
    here.fanout.take(
        [fanout.record_of(fanout.Sent((0, at), topic, qos), "#") for at, topic in enumerate(topics)]
    )
    assert [message.topic for message in client.publishes()] == ["a/b"]
    assert [message.topic for message in other.publishes()] == topics


async def test_retained_messages():
    here = retained.Setting()
    admit(here.client)
    for number in range(MANY):
        here.retain(f"a/secret/{number}" if number % 100 else f"a/{number}", number)
    await here.begin("#")
    assert sorted(await here.rest()) == list(range(0, MANY, 100))


async def test_queued_messages_count_as_acknowledged_even_if_they_may_have_been_sent():
    here = application.Setting(sent=range(5), receive_maximum=2)
    admit(here.client)
    here.client.subscriptions = {"#": Subscription(2)}
    here.take(*range(MANY), topic="a/secret", filter="#")
    here.take(MANY, topic="a/b", filter="#")
    assert here.sent() == [(MANY, False)]
    assert here.feed.end() == [MANY]
    here.progress_reporter.settle(here.feed)
    assert here.told[-1][0].floor == MANY
