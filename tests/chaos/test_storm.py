"""A storm excuses nothing, and what it must not cause fails the run."""

from contextlib import closing
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from bench.fleet.bystander import Experience
from bench.fleet.retrying import Attempts
from tests.chaos import injector, storm
from tests.chaos.context import RunContext
from tests.chaos.deployment import Deployment
from tests.chaos.fleet_storm import StormOutcome
from tests.chaos.history import CLOSED, DROPPED, GIVEN_UP, Connection, History, Node, Session
from tests.chaos.injector import Injector
from tests.chaos.plan import Options
from tests.chaos.timeline import Timeline

CALM = Experience(100, 0, 0.1, 0.2, 0.3, 20, 0, 0.1, late_pings=0, lost_connections=0, wills=0)
PASSED = StormOutcome(9.0, 0, Attempts(begun=2_500, given_up=500), CALM, 0, ())
NODES = {"gw1": Node("127.0.0.1", 1), "edge1": Node("127.0.0.1", 2, True, (1,))}
LATER = 1e6


@pytest.fixture
def inject(tmp_path, monkeypatch):
    """Inject a storm that has a given outcome, and return the violations."""
    monkeypatch.setattr(injector, "_BETWEEN_FAULTS", (0, 0))
    monkeypatch.setattr(Injector, "_new_delivery", AsyncMock())

    async def run(outcome, *connections):
        monkeypatch.setattr(storm, "run_storm", run_storm := AsyncMock(return_value=outcome))
        history = History(NODES, sessions=[Session("lamp", True, list(connections))])
        with closing(Timeline(tmp_path / "timeline.log", print)) as timeline:
            context = RunContext(Options(faults=["fleet:storm"]), timeline, history)
            [injection] = [
                failure async for failure in Injector(context, Deployment(Mock()), AsyncMock(), []).run()
            ]
        assert history.failures == []
        assert run_storm.call_args.args[0].ports == [1]
        assert injection.devices_admitted == Options.storm_devices - outcome.missing
        return timeline.violations

    return run


async def test_connects_that_were_given_up_and_clients_that_left_are_no_violation(inject):
    left = Connection("gw1", 0, accepted_at=0, ended_at=LATER, end=DROPPED)
    never_accepted = Connection("gw1", 0, ended_at=LATER, end=CLOSED)
    closed_earlier = Connection("gw1", -2, accepted_at=-2, ended_at=-1, end=CLOSED)
    assert await inject(PASSED, left, never_accepted, closed_earlier) == []


async def test_a_dropped_client_of_the_usual_traffic_is_a_violation(inject):
    dropped = Connection("gw1", 0, accepted_at=0, ended_at=LATER, end=f"{CLOSED} (0x8d)")
    [violation] = await inject(PASSED, dropped)
    assert "lamp@gw1" in violation


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"missing": 1}, "never got in"),
        ({"attempts": Attempts(refusing_connacks=1)}, "refusing"),
        ({"bystander": replace(CALM, lost_connections=1)}, "bystanders lost"),
        ({"watcher_disconnects": 1}, "bystanders lost"),
        ({"bystander": replace(CALM, late_pings=1)}, "PINGREQ"),
        ({"bystander": replace(CALM, wills=1)}, "wills of connected"),
        ({"false_wills": ["storm-7"]}, "wills of connected"),
        ({"wrong_statuses": 1}, "stayed offline"),
        ({"unpublished_wills": 1}, "not published"),
    ],
)
async def test_each_harm_is_a_violation(inject, change, words):
    [violation] = await inject(replace(PASSED, **change))
    assert words in violation


@pytest.mark.parametrize(
    ("node", "ended_at", "dropped"), [("edge1", 12, 0), ("gw1", 12, 1), ("edge1", 30, 1)]
)
def test_an_abandoned_connect_at_another_node_may_take_over_the_retry(node, ended_at, dropped):
    abandoned = Connection(node, 10, ended_at=10.1, end=GIVEN_UP)
    retry = Connection("gw1", 10.1, 11, ended_at=ended_at, end=CLOSED)
    history = History({}, sessions=[Session("c", False, [attempt]) for attempt in (abandoned, retry)])
    assert len(list(storm.dropped_clients(history, 5))) == dropped
