"""Seeds find nothing but the known faults."""

import pytest

from tests.simulation.known_faults import KNOWN_FAULTS
from tests.simulation.results import IN_CI

QUICK = 4


@pytest.mark.parametrize(
    "seed",
    [*range(QUICK), *(pytest.param(seed, marks=pytest.mark.simulation) for seed in range(QUICK, IN_CI))],
)
def test_a_seed_keeps_the_guarantees(simulate, seed):
    result = simulate(seed)
    assert not result["is_new_failure"], f"{result['scenario']}\n{result['failure']}"
    assert result["checked"]["Acknowledgements"] + result["checked"]["Sessions"] > 0
    if result["known_faults"]:
        pytest.xfail(f"known faults: {', '.join(result['known_faults'])}")


class KnownFaultError(Exception):
    pass


@pytest.mark.simulation
@pytest.mark.xfail(
    raises=KnownFaultError, reason="a known fault; once it is fixed, delete it from known_faults.py"
)
@pytest.mark.parametrize("fault", [name for name, fault in KNOWN_FAULTS.items() if fault.seeds])
def test_the_seeds_of_a_known_fault_pass(simulate, fault):
    for seed in KNOWN_FAULTS[fault].seeds:
        result = simulate(seed)
        assert not result["is_new_failure"], f"{result['scenario']}\n{result['failure']}"
        if fault in result["known_faults"]:
            raise KnownFaultError(result["failure"])
