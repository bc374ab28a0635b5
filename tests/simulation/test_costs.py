"""No operation costs more than the table in the docs says."""

import json
import subprocess
import sys

import pytest

from tests.simulation.costs import table

TOLERANCE = 1.05
SEEDS = (0, 1, 2)
"""The size of a batch depends on the order of events, which any change can shift. A real rise shows in each order."""


def risen_counts(root, seed):
    command = [sys.executable, "-m", "tests.simulation.costs", "--json", "--seed", str(seed)]
    lines = subprocess.check_output(command, cwd=root, text=True).splitlines()
    counted = {costs.pop("operation"): costs for costs in map(json.loads, lines)}
    recorded = table.read()
    assert counted.keys() == recorded.keys()
    return {
        (operation, name)
        for operation, costs in recorded.items()
        for name, before in costs._asdict().items()
        if counted[operation][name] > TOLERANCE * before
    }


@pytest.mark.simulation
def test_no_count_has_risen(pytestconfig):
    first, *others = SEEDS
    risen = risen_counts(pytestconfig.rootpath, first)
    for seed in others:
        if risen:
            risen &= risen_counts(pytestconfig.rootpath, seed)
    assert not risen, "Find the cause with `make costs COSTS_ARGS='--top 50'`: see docs/development/costs.md"
