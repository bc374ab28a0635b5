"""Text that pages derive from API responses."""

from dataclasses import asdict

import pytest

from admin.cluster.counter_labels import LABELS, labelled
from admin.cluster.receivers import Message, RoutingContext, route_test
from admin.console.pages.providers import provider_state
from admin.console.pages.route_test import _summary
from admin.console.pages.subscriptions import _delivered
from admin.console.rule_text import rules_cell
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.telemetry.counters import Counters


def test_truncated_groups_are_not_counted_as_clients():
    records = [SubscriptionRecord("c", "a", "gw1", 1, share_group=group) for group in (None, "f", "g", "h")]
    found = route_test(
        Message("a"), records, RoutingContext(KafkaTopics("tbmq"), lambda _: True, (), {}), most=2
    )
    assert _summary(asdict(found)) == "1 client and 3 share groups would receive it (list truncated)."


def test_an_unknown_subscription_kind_is_shown_verbatim():
    assert _delivered({"kind": "bridge", "is_online": True}).text == "bridge"


def test_every_deny_rule_is_shown_and_no_marker():
    rules = ["a/.*", *(f"(?filter)b/{number}" for number in range(8)), "(?deny)b/3", "(?deny)secret/#"]
    cell = rules_cell(rules)
    assert cell.text.splitlines() == ["a/.* (RE2)", "b/0", "b/1", "b/2", "b/3"]
    assert cell.note.splitlines() == ["and 4 more", "denied: b/3", "denied: secret/#"]
    only_denied = rules_cell(["(?deny)a"])
    assert (only_denied.text, only_denied.note) == ("nothing", "denied: a")


def node(source, *providers):
    return {"source": source, "providers": list(providers)}


@pytest.mark.parametrize(
    ("stored", "nodes", "state"),
    [
        (None, [node("environment", "jwt", "basic")], "Enabled, position 2"),
        ([], [node("environment", "basic")], "Enabled, position 1"),
        (None, [node("environment", "basic"), node("none")], "Enabled on 1 of 2 gateways"),
        (["basic"], [node("environment", "jwt")], "Overridden"),
        (["basic"], [node("database", "basic")], "Enabled, position 1"),
        (["jwt"], [node("database", "jwt")], "Disabled"),
        (None, [], "Unknown"),
    ],
)
def test_a_providers_state_is_what_the_gateways_report(stored, nodes, state):
    assert provider_state("basic", stored, nodes).text == state


def test_every_counter_has_a_label():
    assert LABELS.keys() == Counters().as_dict().keys()
    assert labelled({"dropped_large": 1_000}) == [(LABELS["dropped_large"], "1,000")]
