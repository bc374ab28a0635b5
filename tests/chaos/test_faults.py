"""The fault schedule."""

from itertools import islice

import pytest

from tests.chaos.deployment import targets_of
from tests.chaos.faults import FLEET_STORM, KILL, RESET, Fault, all_faults, schedule, with_storm
from tests.chaos.plan import Options

TARGETS = targets_of(gateways=2, edges=3)
FAULTS = all_faults(TARGETS)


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
    first, again, other = (list(islice(schedule(Options(seed), TARGETS), 24)) for seed in (1, 1, 2))
    assert first == again != other


def test_named_faults_occur_once_in_order():
    options = Options(faults=["sink:reset", "edge:kill"])
    assert list(schedule(options, TARGETS)) == [Fault("sink", RESET), Fault("edge", KILL)]
    with pytest.raises(ValueError, match="no fault 'edge:kill': choose from gateway:kill"):
        schedule(options, targets_of(gateways=2, edges=0))


@pytest.mark.parametrize("seed", range(1, 11))
def test_every_seed_has_one_early_storm_and_keeps_its_other_faults(seed):
    options = Options(seed)
    faults = list(islice(with_storm(options, schedule(options, TARGETS)), 100))
    assert FLEET_STORM in faults[:5]
    faults.remove(FLEET_STORM)
    assert faults == list(islice(schedule(options, TARGETS), 99))


@pytest.mark.parametrize("names", [["edge:kill"], ["edge:kill", "fleet:storm"]])
def test_named_faults_have_a_storm_only_by_name(names):
    options = Options(faults=names)
    assert list(map(str, with_storm(options, schedule(options, TARGETS)))) == names


def test_no_storm_is_added_without_devices():
    options = Options(storm_devices=0)
    assert FLEET_STORM not in islice(with_storm(options, schedule(options, TARGETS)), 100)
