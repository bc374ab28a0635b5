"""The verdict finds a delivery that ignores No Local, Retain As Published or a Subscription Identifier."""

import pytest

from tests.chaos.history import NEVER, Change, SubscriptionOptions
from tests.chaos.steady_traffic import EVERYTHING, GROUP, Traffic


def subscribe(client, filter, at, qos=1, takes=0.01, **options):
    client.session.changes.append(Change(filter, qos, at, at + takes, options=SubscriptionOptions(**options)))
    return client


def subscriber(traffic, filter="t", **options):
    client = traffic.client(filter)
    client.session.changes[0].options = SubscriptionOptions(**options)
    return client


def with_one_odd(client, usual, odd, field="identifiers"):
    """All messages but number 100 have the usual value."""
    client.receive(range(100), **{field: usual}).receive([100], **{field: odd})
    client.receive(range(101, 200), **{field: usual})


class TestIdentifiers:
    @pytest.mark.parametrize("filter", ["t", GROUP])
    @pytest.mark.parametrize(("odd", "violations"), [((7,), 0), ((), 1), ((8,), 1), ((7, 7), 1)])
    def test_a_delivery_has_that_of_its_own_subscription(self, filter, odd, violations):
        traffic = Traffic()
        with_one_odd(subscriber(traffic, filter, identifier=7), (7,), odd)
        subscriber(traffic, GROUP if filter == GROUP else "other", identifier=8)
        assert traffic.result() == (violations, {})

    def test_a_subscription_without_one_gets_none(self):
        traffic = Traffic()
        with_one_odd(traffic.client(), (), (7,))
        assert traffic.result() == (1, {})

    @pytest.mark.parametrize(("odd", "violations"), [((8, 7), 0), ((7,), 1), ((7, 8, 9), 1)])
    def test_overlapping_filters_give_all_of_theirs(self, odd, violations):
        traffic = Traffic()
        client = subscribe(subscriber(traffic, identifier=7), "#", 3, identifier=8)
        with_one_odd(subscribe(client, "other", 4, identifier=9), (7, 8), odd)
        assert traffic.result() == (violations, {})

    @pytest.mark.parametrize(
        ("at", "takes", "odd", "violations"),
        [
            (110.02, 0.01, (7,), 0),
            (110.02, 0.01, (8,), 0),
            (110.02, 0.01, (7, 8), 1),
            (110.02, 0.01, (), 1),
            (109.5, 0.01, (7,), 1),
            (109.5, NEVER, (7,), 0),
            (110.5, 0.01, (8,), 1),
        ],
    )
    def test_only_a_message_in_transit_may_have_the_old_or_the_new(self, at, takes, odd, violations):
        traffic = Traffic()
        client = subscribe(subscriber(traffic, identifier=7), "t", at, takes=takes, identifier=8)
        subscribe(client, "t", 110.8, identifier=8)
        client.receive(range(100), identifiers=(7,)).receive([100], identifiers=odd)
        client.receive(range(101, 200), identifiers=(8,))
        assert traffic.result() == (violations, {})

    @pytest.mark.parametrize(("unsubscribes", "violations"), [(True, 0), (False, 1)])
    def test_a_resend_loses_it_only_with_the_subscription(self, unsubscribes, violations):
        traffic = Traffic()
        client = subscriber(traffic, identifier=7).receive(EVERYTHING, identifiers=(7,))
        if unsubscribes:
            client.change("t", None, 209.5)
        client.leave(210).connect(211).receive([199], dup=True)
        assert len(traffic.violations()) == violations

    @pytest.mark.parametrize(("copy", "violations"), [((8,), 0), ((), 1), ((7, 8), 1), ((6,), 1)])
    def test_a_retained_copy_has_that_of_one_filter(self, copy, violations):
        traffic = Traffic()
        traffic.messages[0].retain = True
        client = subscribe(subscriber(traffic, identifier=6), "t", 3, identifier=7)
        client.receive(EVERYTHING, identifiers=(7,))
        subscribe(client, "#", 300, identifier=8).receive([0], at=301, retain=True, identifiers=copy)
        assert traffic.result() == (violations, {})


class TestRetainAsPublished:
    @pytest.mark.parametrize("has_flag", [False, True])
    @pytest.mark.parametrize("is_value", [False, True])
    @pytest.mark.parametrize("asks", [(False,), (True,), (False, True)])
    def test_only_a_value_keeps_its_flag_and_only_if_a_filter_asks(self, asks, is_value, has_flag):
        traffic = Traffic()
        traffic.messages[100].retain = is_value
        client = traffic.client("other", skips_copies=True)
        for filter, as_published in zip(("t", "#"), asks, strict=False):
            subscribe(client, filter, 3, retain_as_published=as_published)
        with_one_odd(client, False, has_flag, "keeps_retain")
        assert traffic.result() == (has_flag != (is_value and any(asks)), {})

    @pytest.mark.parametrize(("copies", "violations"), [([], 0), ([0], 1)])
    def test_retain_handling_2_brings_no_copy(self, copies, violations):
        traffic = Traffic()
        traffic.messages[0].retain = True
        client = traffic.client(skips_copies=True).receive(EVERYTHING)
        subscribe(client, "t", 300, retain_as_published=True).receive(copies, at=301, keeps_retain=True)
        assert bool(traffic.violations()) == violations


class TestNoLocal:
    def publisher(self, traffic, is_own=True):
        client = subscriber(traffic, identifier=7, no_local=True)
        traffic.history.publishers["t"] = client.session.client if is_own else "another"
        return client

    @pytest.mark.parametrize(("received", "is_wrong"), [([], False), ([100], True)])
    def test_a_client_gets_none_of_its_own_messages(self, received, is_wrong):
        traffic = Traffic()
        self.publisher(traffic).receive(received, identifiers=(7,))
        assert bool(traffic.violations()) == is_wrong

    def test_it_gets_all_others(self):
        traffic = Traffic()
        self.publisher(traffic, is_own=False).receive((n for n in EVERYTHING if n != 100), identifiers=(7,))
        assert traffic.result() == (1, {})

    @pytest.mark.parametrize(("odd", "violations"), [((8,), 0), ((7, 8), 1)])
    def test_an_overlapping_filter_without_it_brings_them_under_its_own_identifier(self, odd, violations):
        traffic = Traffic()
        with_one_odd(subscribe(self.publisher(traffic), "#", 3, identifier=8), (8,), odd)
        assert traffic.result() == (violations, {})

    @pytest.mark.parametrize(("first", "is_wrong"), [(89, True), (90, False), (91, True)])
    def test_it_ends_with_the_subscribe_that_replaces_it(self, first, is_wrong):
        traffic = Traffic()
        subscribe(self.publisher(traffic), "t", 99.5).receive(range(first, 200))
        assert bool(traffic.violations()) == is_wrong


@pytest.mark.parametrize(("filter", "is_wrong"), [(GROUP, False), ("t", True)])
def test_only_a_share_group_may_get_values_out_of_order(filter, is_wrong):
    traffic = Traffic()
    traffic.messages[100].retain = traffic.messages[101].retain = True
    traffic.client(filter).receive([*range(100), 101, 100, *range(102, 200)])
    traffic.client(GROUP if filter == GROUP else "other")
    assert any("the value" in violation for violation in traffic.violations()) == is_wrong
