"""The clients of a run are what the verdict assumes."""

import re

import pytest

from tests.chaos.history import Node
from tests.chaos.plan import GATEWAY_SETTINGS, V4, V5, Options, PublisherPlan, SubscriberPlan, client_plans
from tests.chaos.verdict.subscriptions import covers

PLANS = client_plans(Options(), {"edge1": Node("", 0, True, (1,))})
TOPICS = {topic: qos for plan in PLANS if isinstance(plan, PublisherPlan) for topic, qos in plan.topics}
SUBSCRIBERS = [plan for plan in PLANS if isinstance(plan, SubscriberPlan)]
LASTING = [plan for plan in SUBSCRIBERS if plan.is_persistent and all(qos for _, qos in plan.changes)]


def test_every_topic_has_a_persistent_subscriber_when_clients_stay():
    plans = client_plans(Options(is_roaming=False), {})
    filters = [plan.filter for plan in plans if isinstance(plan, SubscriberPlan) and plan.is_persistent]
    topics = {topic for plan in plans if isinstance(plan, PublisherPlan) for topic, _ in plan.topics}
    assert {topic for topic in topics for filter in filters if covers(filter, topic)} == topics


def test_every_topic_has_a_lasting_subscriber():
    assert {topic for topic in TOPICS for plan in LASTING if covers(plan.filter, topic)} == set(TOPICS)


@pytest.mark.parametrize("is_persistent", [True, False])
def test_persistent_and_clean_sessions_receive_every_qos(is_persistent):
    plans = [plan for plan in SUBSCRIBERS if plan.is_persistent is is_persistent]
    levels = {
        min(plan.qos, qos) for plan in plans for topic, qos in TOPICS.items() if covers(plan.filter, topic)
    }
    assert levels == {0, 1, 2}


def test_every_share_group_has_traffic_and_a_lasting_member_and_no_member_has_another_filter():
    members = [plan for plan in SUBSCRIBERS if plan.filter.startswith("$share/")]
    assert {plan.filter for plan in members} == {plan.filter for plan in members if plan in LASTING}
    assert all(filter == plan.filter for plan in members for filter, _ in plan.changes)
    assert all(any(covers(plan.filter, topic) for topic in TOPICS) for plan in members)


def test_the_gateway_setting_selects_the_applications():
    is_application = re.compile(GATEWAY_SETTINGS["SLUICEMQ_APPLICATION_CLIENTS"]).fullmatch
    applications = [plan for plan in PLANS if is_application(plan.name)]
    assert {plan.version for plan in applications} == {V4, V5}
    assert {plan.qos for plan in applications} == {0, 1, 2}
    assert all(plan.is_persistent for plan in applications)


def test_with_small_limits_every_topic_has_a_witness_without_a_limit():
    plans = client_plans(Options(small_limits=True, presence=True), {"edge1": Node("", 0, True, (1,))})
    filters = [plan.filter for plan in plans if plan.is_application and all(qos for _, qos in plan.changes)]
    topics = [*TOPICS, "wills/will-0", "$SYS/clients/will-0/state"]
    assert [topic for topic in topics if not any(covers(filter, topic) for filter in filters)] == []


def test_partners_name_each_other():
    plans = client_plans(Options(small_limits=True, namespace="x1"), {})
    partners = {plan.name: plan.partner for plan in plans if plan.partner}
    assert partners
    assert partners == {partner: name for name, partner in partners.items()}


def test_client_ids_are_unique():
    assert len({plan.name for plan in PLANS}) == len(PLANS)


def test_a_namespace_keeps_the_deliveries_and_shares_nothing_with_other_runs():
    def deliveries(subscribers, publishers):
        topics = [topic for plan in publishers for topic, _ in getattr(plan, "topics", ())]
        return [
            covers(filter, topic)
            for plan in subscribers
            if isinstance(plan, SubscriberPlan)
            for filter in (plan.filter, *dict(plan.changes))
            for topic in topics
        ]

    plain, scoped = (client_plans(Options(namespace=name), {}) for name in ("", "x1"))
    assert deliveries(scoped, scoped) == deliveries(plain, plain)
    assert not any(deliveries(scoped, plain) + deliveries(plain, scoped))
    assert not {plan.name for plan in plain} & {plan.name for plan in scoped}
