"""The API that says why a client does not get a message. tests/live/test_explain.py has each cause on a real stack."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from admin.clients.queued import DeviceMessages
from sluicemq.contracts.client_activity import ClientActivity, Refusal, Traffic
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.contracts.hook_trial import HookCounts, TrialResult
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.state_record import HookState
from sluicemq.contracts.wall_clock import epoch_ms
from tests.admin.cluster.fakes import ACTIVE, GATEWAY, SINK

DROPPER = HookState("transformations[0]", "SELECT …", True)


@pytest.fixture
def ask(admin, cluster, fakes):
    fakes.states.say(GATEWAY, ACTIVE)
    cluster.connect("valve", expiry=3600)
    cluster.subscribe("valve", Subscription("plant/7/set", 1))

    def ask(topic="plant/7/set", client_id="valve", **more):
        answer = admin.post("/client/explain", json={"client_id": client_id, "topic": topic, **more})
        assert answer.is_success, answer.text
        return answer.json()

    return ask


def test_a_node_that_cannot_be_asked_is_named(ask):
    explanation = ask()
    assert (explanation["outcome"], explanation["cause"]) == ("yes", "subscribed")
    assert explanation["notes"] == [
        "The client's access rules and window were not checked: its node gw1 has not answered."
    ]


def test_an_id_in_another_case_is_suggested(ask):
    assert ask(client_id="Valve")["sentence"].endswith("but one has 'valve'.")


@pytest.mark.parametrize(
    ("activity", "topic", "qos", "cause"),
    [
        (ClientActivity(Traffic(is_topic_allowed=False)), "plant/7/set", 1, "denied"),
        (ClientActivity(Traffic(is_slow=True)), "plant/7/set", 0, "slow"),
        (ClientActivity(Traffic(is_slow=True)), "plant/7/set", 1, "subscribed"),
        (
            ClientActivity(refusals=(Refusal("subscribe", "$share/g/x/#", "quota_exceeded", 1, 1),)),
            "x",
            1,
            "refused",
        ),
        (
            ClientActivity(refusals=(Refusal("publish", "x", "not_authorized", 1, 1),)),
            "x",
            1,
            "not_subscribed",
        ),
        (
            ClientActivity(refusals=(Refusal("subscribe", "#", "not_authorized", 1, 1),)),
            "plant/7/set",
            1,
            "subscribed",
        ),
    ],
)
def test_what_the_node_knows_decides(ask, fakes, activity, topic, qos, cause):
    fakes.cluster.questions = Mock(activity=lambda *_: activity)
    assert ask(topic, qos=qos)["cause"] == cause


def test_subscriptions_must_match_the_topic_that_a_hook_gives(ask, fakes):
    fakes.states.say(replace(ACTIVE, hooks=(DROPPER,)))
    moved = TrialResult((HookCounts(DROPPER.name, 1, changed=1),), "rejected/by/hook")
    fakes.cluster.questions = Mock(activity=lambda *_: ClientActivity(), try_hooks=lambda _: moved)
    explanation = ask()
    assert explanation["cause"] == "not_subscribed"
    assert explanation["notes"] == ["A transformation changes the topic to 'rejected/by/hook'."]


def test_a_full_queue_is_known_by_its_length_or_else_by_its_drops(ask, cluster, fakes):
    cluster.leave("valve")
    fakes.states.say(replace(SINK, queue_limit=13))
    assert ask()["cause"] == "offline"
    fakes.states.say(replace(SINK, queue_limit=12))
    assert ask()["cause"] == "full_queue"
    cluster.device = DeviceMessages(None, None, None, "no store")
    assert ask()["cause"] == "offline"
    fakes.states.say(replace(SINK, most_dropped=(ClientDrops("valve", "queue_limit", 3, epoch_ms()),)))
    assert ask()["cause"] == "full_queue"


@pytest.mark.usefixtures("ask")
def test_a_filter_is_no_topic(admin):
    answer = admin.post("/client/explain", json={"client_id": "valve", "topic": "plant/+"})
    assert answer.status_code == 422
    assert "wildcard" in answer.json()["detail"]
