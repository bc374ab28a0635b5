"""Which gateway roles a live test runs against.

The fixtures `gw1` and `gw2` are two nodes of the shared stack: an edge and a combined gateway. The simulation runs
both placements (tests/venues.py). On a real stack, the placement alternates from one test of a module to the
next, and `make test-long` runs the opposite one of a test that is `only_real`. `@pytest.mark.roles(...)` names the
placements of such a test instead. `--all-roles` runs every test in every placement.
"""

import pytest

from tests.venues import runs_simulated

PLACEMENTS = {
    "edge+combined": ("edge1", "gw2"),
    "combined+edge": ("gw1", "edge1"),
    "combined+combined": ("gw1", "gw2"),
    "edge+edge": ("edge1", "edge2"),
}
"""The nodes behind `gw1` and `gw2`."""
BOTH = ("edge+combined", "combined+edge")


def edge_count(config):
    """How many edges the shared stack needs."""
    return 2 if config.getoption("--all-roles") else 1


def placements_of(metafunc):
    """The placements that a test runs in."""
    if metafunc.config.getoption("--all-roles"):
        return tuple(PLACEMENTS) if {"gw1", "gw2"} <= set(metafunc.fixturenames) else BOTH
    if mark := metafunc.definition.get_closest_marker("roles"):
        return mark.args
    tests = [name for name in vars(metafunc.module) if name.startswith("test_")]
    usual, opposite = reversed(BOTH) if tests.index(metafunc.definition.name) % 2 else BOTH
    if runs_simulated(metafunc.definition):
        return usual, opposite
    return usual, pytest.param(opposite, marks=pytest.mark.long)
