"""Quotas in the overview, and for an administrator's messages."""

from dataclasses import replace

from sluicemq.contracts import quotas
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.quotas import QuotaUsage
from tests.admin.cluster.fakes import EDGE, GATEWAY, ROUTER


def test_each_quota_of_a_running_node_is_one_warning(fakes):
    fakes.states.say(
        ROUTER,
        replace(
            GATEWAY, quotas=(QuotaUsage(quotas.RETAINED, 900, 1_000), QuotaUsage("OF_A_LATER_RELEASE", 1, 1))
        ),
        replace(GATEWAY, node="gw2", quotas=(QuotaUsage(quotas.RETAINED, 899, 1_000),)),
        replace(GATEWAY, node="gw3", is_stopped=True, quotas=(QuotaUsage(quotas.DELAYED, 1, 1),)),
        replace(EDGE, quotas=(QuotaUsage(quotas.SUBSCRIPTIONS, 5, 5, "pump\x1b"),)),
    )
    client, retained = fakes.cluster.overview().warnings
    assert "client 'pump\\x1b' is full (5 of 5)" in client
    assert "nearly full (900 of 1,000)" in retained
    assert quotas.RETAINED in retained


def test_full_quotas_reject_only_what_would_add_to_them(admin, cluster, fakes):
    def publish(topic, payload="x", **fields):
        return admin.post("/messages", json={"topic": topic, "payload": payload, **fields})

    cluster.retain(PublishRecord("old", b"1", retain=True))
    full = QuotaUsage(quotas.RETAINED, 1, 1), QuotaUsage(quotas.DELAYED_BYTES, 99, 100)
    fakes.states.say(replace(GATEWAY, quotas=full))
    for usage, answer in zip(full, (publish("new", retain=True), publish("$delayed/5/old")), strict=True):
        assert (answer.status_code, usage.setting in answer.text) == (409, True)
    accepted = publish("new"), publish("old", retain=True), publish("new", "", retain=True)
    assert [answer.status_code for answer in accepted] == [200] * 3
