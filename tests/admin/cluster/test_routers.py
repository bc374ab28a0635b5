"""Which router is shown as active, and which ones cause warnings."""

from dataclasses import replace

import pytest

from admin.cluster.overview import overview
from sluicemq.contracts import state_record
from sluicemq.formats.errors import RecordError
from tests.admin.cluster.fakes import ACTIVE, GATEWAY, STANDBY, FakeStates

SUCCESSOR = replace(STANDBY, state="running", is_active=True, generation=6)


@pytest.fixture
def states():
    return FakeStates()


def shown(states, *reports, after=0):
    states.clock.now += after
    states.say(GATEWAY, *reports)
    found = overview(states.view, None)
    return {
        router.router_id: "active" if router.is_active else router.state for router in found.routers
    }, found.warnings


def test_a_takeover_after_a_crash(states):
    assert shown(states, ACTIVE, STANDBY) == ({"east": "active", "west": "standby"}, [])
    assert overview(states.view, None).router.generation == ACTIVE.generation
    assert shown(states, SUCCESSOR, after=3) == ({"east": "superseded", "west": "active"}, [])
    roles, [warning] = shown(states, SUCCESSOR, after=30)
    assert roles == {"east": "silent", "west": "active"}
    assert "--forget-router east" in warning
    assert shown(states, ACTIVE, after=1)[0] == {"east": "superseded", "west": "active"}


def test_a_stopped_router_is_a_warning_until_another_is_active(states):
    _, warnings = shown(states, replace(ACTIVE, state="stopped"), STANDBY)
    assert warnings == ["Router east is stopped.", "No router is active: see the standby's log."]
    assert shown(states, SUCCESSOR) == ({"east": "stopped", "west": "active"}, [])


@pytest.mark.parametrize("is_stable", [True, False])
def test_a_new_router_replaces_a_dead_one_without_a_stable_id(states, is_stable):
    shown(states, replace(ACTIVE, has_stable_id=is_stable))
    assert "east" in shown(states, SUCCESSOR, after=60)[0]
    roles, warnings = shown(states, replace(STANDBY, router_id="new", started_at_ms=ACTIVE.at_ms + 1))
    assert ("east" in roles) == bool(warnings) == is_stable


def test_a_state_must_match_its_key():
    with pytest.raises(RecordError, match="does not match"):
        state_record.decode(b"router/west", state_record.encode(ACTIVE)[1])


@pytest.mark.parametrize(
    ("check", "is_router_blamed"),
    [(state_record.TRANSACTION_CHECK, False), (state_record.INBOX_TRANSACTION_CHECK, True)],
)
def test_only_an_open_transaction_in_its_own_input_excuses_a_router(states, check, is_router_blamed):
    held = state_record.FailingCheck(check, "it stays open", ACTIVE.at_ms)
    stalled = state_record.FailingCheck("routing", "nothing comes through", ACTIVE.at_ms)
    _, warnings = shown(states, replace(ACTIVE, failing=(stalled, held)), replace(STANDBY, failing=(held,)))
    blame = ["Router east fails its routing check: nothing comes through."] if is_router_blamed else []
    assert warnings == ["Kafka holds messages back: it stays open.", *blame]
