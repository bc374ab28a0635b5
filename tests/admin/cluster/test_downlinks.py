"""A downlink is deleted only after the router has stopped writing to it."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from admin.clients.errors import ConflictError
from admin.cluster import downlinks, maintenance
from admin.share_entities import ShareEntities
from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.admin.cluster.fakes import ACTIVE, GATEWAY, FakeStates

TOPICS = KafkaTopics()
DOWNLINK = TOPICS.downlink(GATEWAY.node)
WRITING, PAUSED = (replace(ACTIVE, paused_downlinks=paused) for paused in ((), (DOWNLINK,)))


@pytest.fixture
def events():
    return []


@pytest.fixture
def remove(monkeypatch, events):
    """Takes the reports at the start, and one more for each wait."""

    def write(topic, key, value, **_):
        if (topic, key) == (TOPICS.router, DOWNLINK.encode()):
            events.append("pause" if json.loads(value)["until_ms"] > 10_000 else "release")

    def remove(first, *later):
        states, later = FakeStates(), iter(later)
        states.say(*first)

        def wait(_):
            events.append("wait")
            states.say(next(later))

        monkeypatch.setattr(downlinks, "time", MagicMock(sleep=wait, monotonic=lambda: 0))
        maintenance.remove_node(None, TOPICS, states.view, GATEWAY.node)

    administration = MagicMock()
    admin = administration().__enter__().admin
    admin.names, admin.delete = lambda _: [TOPICS.router, DOWNLINK], lambda _: events.append("delete")
    monkeypatch.setattr(maintenance, "topic_administration", administration)
    monkeypatch.setattr(maintenance, "Writer", lambda _: MagicMock(write=write))
    monkeypatch.setattr(downlinks, "epoch_ms", lambda: 0)
    return remove


def test_the_deletion_waits_for_the_router(remove, events):
    remove([WRITING], WRITING, PAUSED)
    assert events == ["pause", "wait", "wait", "delete", "release"]


@pytest.mark.parametrize("denied", [[], ["Write on topic tbmq.sys.router"]])
def test_a_shared_subscription_topic_is_paused_too_if_the_acls_allow(monkeypatch, events, denied):
    name, states = TOPICS.application_share("a/+"), FakeStates()
    states.say(WRITING)

    def wait(_):
        events.append("wait")
        states.say(replace(ACTIVE, paused_downlinks=(name,)))

    monkeypatch.setattr(downlinks, "time", MagicMock(sleep=wait, monotonic=lambda: 0))
    monkeypatch.setattr(downlinks, "denied_topics", lambda *_, **__: denied)
    monkeypatch.setattr(downlinks, "StateReader", lambda *_: states)
    monkeypatch.setattr(
        downlinks, "Writer", lambda _: MagicMock(write=lambda *record, **_: events.append(record[1].decode()))
    )
    administration = MagicMock(remove=lambda _: events.append("delete"))
    administration.existing.return_value = [TOPICS.of_router(), TOPICS.of_application_share("a/+")]
    ShareEntities(administration, TOPICS).remove("a/+")
    assert events == (["delete"] if denied else [name, "wait", "delete", name])


def test_a_node_that_starts_meanwhile_keeps_its_topics(remove, events):
    with pytest.raises(ConflictError, match="is running"):
        remove([WRITING], GATEWAY, PAUSED)
    assert events == ["pause", "wait", "wait", "release"]


@pytest.mark.parametrize(("routers", "seconds"), [([], 120), ([WRITING], 0)])
def test_an_absent_or_stuck_router_does_not_prevent_it(remove, events, monkeypatch, caplog, routers, seconds):
    monkeypatch.setattr(downlinks, "WAIT_SECONDS", seconds)
    remove(routers)
    assert events == ["pause", "delete", "release"]
    assert (DOWNLINK in caplog.text) == bool(routers)
