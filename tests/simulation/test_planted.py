"""Seeds find each fault that is planted in the product."""

import itertools

import pytest

from tests.simulation.planted import PLANTED
from tests.simulation.planted.fault import MOST_SEEDS
from tests.simulation.traits import has_traits

INVARIANTS = {*(f"I{number}" for number in range(1, 10)), "I15", "I19", "I23", "I29", "I30", "I31"}


def test_every_invariant_has_a_planted_fault():
    assert {fault.invariant for fault in PLANTED.values()} == INVARIANTS


def test_every_fault_still_changes_the_product():
    for name, fault in PLANTED.items():
        for edit in fault.edits:
            assert edit.changed_code() != edit.target.__code__, name


@pytest.mark.simulation
def test_seeds_still_have_what_every_fault_needs():
    for name, fault in PLANTED.items():
        assert has_traits(next(fault.promising_seeds()), fault.needs), name


@pytest.mark.long
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("name", PLANTED)
def test_a_seed_finds_it(name, simulate):
    fault = PLANTED[name]

    def finds(seed):
        is_violated = not fault.violates.isdisjoint(simulate(seed, name)["violated"])
        return is_violated and not simulate(seed)["is_new_failure"]

    seeds = itertools.islice(fault.promising_seeds(), MOST_SEEDS)
    assert any(map(finds, seeds)), f"Add what the seeds lack to notice this: {fault.description}"
