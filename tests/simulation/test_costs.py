"""No operation costs more than the table in the docs says."""

import json
import subprocess
import sys
from itertools import product

import pytest

from tests.simulation.costs import table

TOLERANCE = 1.05
SEEDS = (0, 1, 2)
"""The size of a batch depends on the order of events, which any change can shift. A real rise shows in each order."""


def risen_counts(root, seed, only=""):
    """By operation, the names of the counts that are above the table's."""
    command = [sys.executable, "-m", "tests.simulation.costs", "--json", "--seed", str(seed), "--only", only]
    lines = subprocess.check_output(command, cwd=root, text=True).splitlines()
    counted = {costs.pop("operation"): costs for costs in map(json.loads, lines)}
    recorded = {operation: costs._asdict() for operation, costs in table.read().items() if only in operation}
    assert counted.keys() == recorded.keys()
    return {
        operation: {name for name, before in costs.items() if counted[operation][name] > TOLERANCE * before}
        for operation, costs in recorded.items()
    }


@pytest.mark.simulation
def test_no_count_has_risen(pytestconfig):
    first, *others = SEEDS
    risen = risen_counts(pytestconfig.rootpath, first)
    for operation, seed in product(risen, others):
        if risen[operation]:
            risen[operation] &= risen_counts(pytestconfig.rootpath, seed, operation)[operation]
    assert not any(risen.values()), f"{risen}: see docs/development/costs.md"
