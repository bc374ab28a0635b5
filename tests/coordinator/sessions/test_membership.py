"""Which gateways are lost (I8), and whether a node id is free, from the group's members over time."""

from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordinator.errors import DuplicateNodeError
from coordinator.sessions import node_id
from coordinator.sessions.membership import RECOVERY, AbsenceTracker
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io.groups.members import GroupMembers

ME, OTHER, AGAIN = ("gw1", "a"), ("gw2", "b"), ("gw2", "c")


def group(*members, coordinator=1, is_stable=True):
    return GroupMembers(frozenset(map(":".join, members)), coordinator, is_stable)


@pytest.fixture
def absences():
    joined = AbsenceTracker(ME, grace=1.0)
    assert joined.judge(group(OTHER), {OTHER}, 0.0) == set()
    assert joined.judge(group(ME, OTHER), {OTHER}, 1.0) == set()
    return joined


def test_a_gateway_absent_for_the_grace_is_lost(absences):
    assert absences.judge(group(ME), {OTHER}, 5.0) == set()
    assert absences.is_anybody_absent
    assert absences.judge(group(ME), {OTHER}, 5.9) == set()
    assert absences.judge(group(ME), {OTHER}, 6.0) == {OTHER}


def test_a_gateway_that_returns_in_time_is_not_lost(absences):
    absences.judge(group(ME), {OTHER}, 5.0)
    absences.judge(group(ME, OTHER), {OTHER}, 5.5)
    assert absences.judge(group(ME), {OTHER}, 6.2) == set()


def test_a_restart_loses_the_earlier_boot_at_once_even_after_kafka_trouble(absences):
    absences.disturbed(2.0)
    assert absences.judge(group(ME, AGAIN), {OTHER, AGAIN}, 2.0) == {OTHER}


@pytest.mark.parametrize(
    "trouble",
    [None, GroupMembers(), group(OTHER), group(ME, OTHER, coordinator=2)],
    ids=["silent broker", "unknown group", "dropped itself", "new coordinator"],
)
def test_after_kafka_trouble_gateways_get_time_to_rejoin(absences, trouble):
    assert absences.judge(trouble, {OTHER}, 5.0) == set()
    assert absences.judge(group(ME), {OTHER}, 5.0) == set()
    assert absences.judge(group(ME), {OTHER}, 4.9 + RECOVERY) == set()
    assert absences.absent == {OTHER}
    assert absences.judge(group(ME), {OTHER}, 5.0 + RECOVERY) == {OTHER}


def test_the_group_name_follows_the_topic_prefix():
    assert sessions_group("tbmq") == "sluicemq-sessions"
    assert sessions_group("x") == "sluicemq-sessions-x"


@pytest.fixture
def describer(monkeypatch):
    """A second passes at each reading of the clock."""
    monkeypatch.setattr(node_id, "time", SimpleNamespace(monotonic=count().__next__))
    monkeypatch.setattr(node_id, "_INTERVAL", 0.0)
    return Mock(round_trip=RoundTrip(10))


@pytest.mark.parametrize(
    "before",
    [[], [group(OTHER, is_stable=False)] * 8, [group(OTHER, coordinator=2)] * 6, [None] * 8],
    ids=["killed", "during a rebalance", "with its coordinator", "with Kafka"],
)
async def test_a_killed_predecessor_is_waited_for(describer, before):
    describer.describe.side_effect = groups = [*before, *[group(OTHER)] * 6, group(ME, AGAIN)]
    await node_id.await_sole_use(describer, AGAIN, 6.0)
    assert describer.describe.call_count == len(groups)


@pytest.mark.parametrize(("seen", "error"), [(group(OTHER), DuplicateNodeError), (None, KafkaNotReadyError)])
async def test_a_node_id_that_is_not_known_to_be_free_is_rejected(describer, seen, error):
    describer.describe.return_value = seen
    with pytest.raises(error, match="id gw2"):
        await node_id.await_sole_use(describer, AGAIN, 6.0)
