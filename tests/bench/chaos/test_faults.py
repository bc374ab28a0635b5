"""The fault schedule."""

from itertools import islice

import pytest

from bench.chaos.deployment import targets_of
from bench.chaos.faults import KILL, RESET, SLOW, STALL, STARVE, Fault, all_faults, schedule
from bench.chaos.plan import Options

TARGETS = targets_of(gateways=2, edges=3)
FAULTS = all_faults(TARGETS)


@pytest.mark.parametrize("kind", [KILL, STALL, RESET])
def test_every_kind_of_kafka_client_is_a_target(kind):
    assert {fault.target for fault in FAULTS if fault.kind == kind} >= {
        "gateway",
        "edge",
        "spool",
        "router",
        "sink",
    }


def test_kafka_can_be_slow_and_every_role_can_be_starved():
    assert [fault.target for fault in FAULTS if fault.kind == SLOW] == ["kafka"]
    starved = {fault.target for fault in FAULTS if fault.kind == STARVE}
    assert starved == {"gateway", "edge", "router", "sink", "kafka"}


def test_no_fault_repeats_before_all_have_occurred():
    faults = schedule(Options(), TARGETS)
    for _ in range(3):
        assert set(islice(faults, len(FAULTS))) == set(FAULTS)


@pytest.mark.parametrize("first", [1, 4, 97])
def test_five_short_runs_with_consecutive_seeds_meet_every_fault(first):
    runs = [list(islice(schedule(Options(seed), TARGETS), 9)) for seed in range(first, first + 5)]
    assert {fault for run in runs for fault in run} == set(FAULTS)
    leading = {"gateway:handover", "gateway:remove", "edge:remove", "valkey:rollback", "valkey:deny"}
    assert leading <= {str(fault) for run in runs for fault in run[:2]}


def test_a_seed_fixes_the_order():
    one, again, other = (list(islice(schedule(Options(seed), TARGETS), 24)) for seed in (1, 1, 2))
    assert one == again != other


def test_named_faults_occur_once_in_order():
    options = Options(faults=["sink:reset", "edge:kill"])
    assert list(schedule(options, TARGETS)) == [Fault("sink", RESET), Fault("edge", KILL)]
    with pytest.raises(ValueError, match="no fault 'edge:kill': choose from gateway:kill"):
        schedule(options, targets_of(gateways=2, edges=0))
