"""Presence and client events need a rule that names them, and a client that cannot get them pays for no check."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts.login import Login
from sluicemq.formats.system_topics import is_about_clients, reaches_clients
from sluicemq.formats.topics import matches
from sluicemq.identity.answers import Rules
from sluicemq.identity.rules import Permissions
from tests.edge.gateway.subscriptions.harness import FakeClient, Harness

ABOUT_CLIENTS = (
    "$SYS/clients/c/state",
    "$SYS/brokers/gw/clients/c/connected",
    "$tenant/a/$SYS/clients/c/state",
    "$tenant/a/a/$SYS/clients/c/state",
)


@st.composite
def filters_of(draw, topic):
    first, *others = topic.split("/")
    levels = [first, *(draw(st.sampled_from([level, "+"])) for level in others)]
    kept = draw(st.integers(1, len(levels)))
    return "/".join(levels if kept == len(levels) and draw(st.booleans()) else [*levels[:kept], "#"])


@given(st.data(), st.sampled_from(ABOUT_CLIENTS))
def test_every_filter_that_matches_a_topic_about_clients_is_recognized(data, topic):
    filter = data.draw(filters_of(topic))
    assert matches(filter, topic)
    assert is_about_clients(topic)
    assert reaches_clients(filter)


@pytest.mark.parametrize(
    ("rule", "names_them"),
    [
        (".*", False),
        (r"\$SYS/.*", False),
        ("(?filter)$SYS/#", False),
        ("(?filter)$SYS/${clientid}/#", False),
        ("(?filter)$SYS/clients/#", True),
        ("(?filter)$SYS/clients/+/state", True),
        (r"\$SYS/clients/.*", True),
    ],
)
def test_which_rules_name_presence(rule, names_them):
    permissions = Permissions(Rules(subscribe=(rule,)), "clients", None)
    assert permissions.may_receive("$SYS/clients/c/state") == names_them
    assert permissions.accepts("$SYS/clients/+/state") == names_them


@pytest.mark.parametrize("credentials", ["basic:backend", ""])
async def test_without_rules_only_a_filter_that_reaches_them_starts_the_checks(credentials):
    harness, client = Harness(), FakeClient()
    client.permissions, client.login = None, Login(credentials)
    harness.subscribe(client, "#", "$SYS/broker/#", "$SYS/brokers/+/uptime", "$tenant/+/$sparkplug/#")
    assert client.core.may_receive is None
    assert harness.subscribe(client, "$SYS/#") == [1]
    assert (client.core.may_receive is not None) == bool(credentials)


async def test_a_refusal_says_that_a_rule_must_name_them(caplog):
    harness, client = Harness(), FakeClient(".*")
    client.login = Login("basic:backend")
    assert harness.subscribe(client, "$SYS/clients/+/state") == [0x87]
    assert "need a rule that names them" in caplog.text
