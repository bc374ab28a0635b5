"""Warnings about settings that differ."""

from dataclasses import replace

import pytest

from admin.cluster.sinks import SinkUrls
from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.cluster_settings import COMPARED, client_type_settings, reported_settings
from sluicemq.contracts.cluster_settings import APPLICATION_CLIENTS, MAY_DIFFER, STORE, RecordedSetting
from sluicemq.contracts.state_record import Authentication
from tests.admin.cluster.fakes import COORDINATOR, EDGE, GATEWAY, NOW, ROUTER, SINK, FakeParts

OTHER_VALUES = {
    "database": "postgresql://anna:hush@db/mq",
    "max_packet_size": 4_096,
    "max_session_expiry": 60,
    "session_ttl": 60,
    "denied_filters": "#",
    "exclusive_subscriptions": True,
    "auto_subscribe": '[{"filter": "news"}]',
    "check_payload_format": True,
    "sys_client_events": False,
    "share_strategy": "sticky",
    "share_strategies": "g=sticky",
    "delayed_max": 1,
    "delayed_max_bytes": 1,
    "retained_max": 1,
    "retained_max_bytes": 1,
    "max_qos": 0,
    "retain_available": False,
    "delayed_available": False,
    "sessions_limit": 1,
    "applications_limit": 1,
    "wills_max_bytes": 1,
    "application_topic_properties": "retention.ms:1",
    "app_removal_delay": 1,
    "presence": True,
    "sparkplug_aware": True,
}


def config(**fields):
    return GatewayConfig(node="gw", kafka="fake:1", **fields)


def node(name, state=GATEWAY, **fields):
    return replace(state, node=name, settings=reported_settings(config(**fields)))


def warnings(*states, recorded=(), parts=None):
    parts = parts or FakeParts()
    parts.states.say(ROUTER, *states)
    for setting in recorded:
        parts.states.view.take(*setting.encode(), is_new=True)
    return parts.cluster.overview().warnings


def test_every_compared_setting_is_named_with_both_values_and_no_secret():
    odd = replace(node("gw2", **OTHER_VALUES), authentication=Authentication(("basic",), "database"))
    found = warnings(node("gw1"), odd)
    assert [text.split()[0] for text in found] == list(COMPARED)
    assert all(" on gw1" in text and " on gw2" in text for text in found)
    assert "hush" not in repr(odd)
    assert not warnings(node("gw1"), odd, recorded=[RecordedSetting(name, MAY_DIFFER) for name in COMPARED])


@pytest.mark.parametrize(
    "other",
    [
        node("gw2", denied_filters=" b, a", port=1, max_queued=1, app_removal_delay=600),
        replace(node("stopped"), is_stopped=True),
        replace(GATEWAY, node="older"),
        node("co1", COORDINATOR),
        node("edge1", EDGE, denied_filters="a,b", share_strategy="sticky"),
    ],
    ids=lambda state: state.node,
)
def test_what_is_no_difference(other):
    assert not warnings(node("gw1", denied_filters="a,b"), other)


@pytest.mark.integration
def test_the_odd_node_among_hundreds_is_named_in_one_short_warning():
    long = ",".join(f"filter/{number}" for number in range(1_000))
    edges = [node(f"edge{number}", EDGE, denied_filters=long) for number in range(300)]
    [text] = warnings(*edges, node("odd", denied_filters=f"{long},z"))
    assert "on odd" in text
    assert len(text) < 600


def test_components_that_still_run_with_an_earlier_binding_value():
    recorded = [
        RecordedSetting(STORE, "0b", location="redis://b"),
        RecordedSetting(APPLICATION_CLIENTS, "app.*"),
    ]
    secured = replace(node("gw3"), authentication=Authentication(("basic",), "environment"))
    states = (
        replace(node("gw1"), store_id="0b"),
        replace(node("gw2", application_clients="app.*"), store_id=""),
    )
    store, types, _ = warnings(*states, secured, replace(SINK, store_id="0a"), recorded=recorded)
    assert "redis://b (id 0b) in the cluster, but unset on gw2; '0a' on sluicemq-sink:" in store
    assert "'app.*' in the cluster, but unset on gw1:" in types
    assert APPLICATION_CLIENTS not in client_type_settings(config(providers="basic"))


def test_an_emptied_store_is_reported_for_an_hour():
    for age, count in ((10, 1), (4_000, 0)):
        emptied = RecordedSetting(STORE, "0a", emptied_at_ms=round(1_000 * (NOW - age)))
        assert len(warnings(GATEWAY, recorded=[emptied])) == count


def test_an_administration_with_another_store_says_so(tmp_path):
    parts = FakeParts(SinkUrls(f"sqlite:///{tmp_path}/other.db"))
    parts.cluster.recent.take()
    [text] = warnings(GATEWAY, recorded=[RecordedSetting(STORE, "0a")], parts=parts)
    assert "this administration reads another store" in text
    parts.cluster.close()
