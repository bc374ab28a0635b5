"""Where a live test runs: on the simulation (tests/simulation/live), on a real stack, or on both.

A test that uses the fixture `stack` runs on the simulation alone, unless it has one of these marks:

* `also_real`: its first case, or the case with the mark, also runs on a real stack. Each main feature and each kind of
  fault has such a test.
* `only_real(reason)`: it needs what the simulation lacks, such as another program, HTTP, Spark or real memory.

The mark of its suite applies only to the real stack: CI runs every simulated case. With `--real-stack` or
`--all-roles`, all cases run on a real stack.
"""

from __future__ import annotations

import pytest

IS_SIMULATED = pytest.StashKey[bool]()
"""Set in the configuration of a run on the simulation."""
VENUE_MARKS = (
    "also_real: the first case of this live test also runs on a real stack; see tests/live/venues.py",
    "only_real(reason): this live test cannot run on the simulation; see tests/live/venues.py",
)


def runs_simulated(test):
    """Of a collected case or of its function's definition."""
    uses_stack = "stack" in test._fixtureinfo.names_closure
    return is_live(test) and uses_stack and test.get_closest_marker("only_real") is None


def runs_real(item):
    if not runs_simulated(item):
        return True
    case = getattr(item, "callspec", None)
    is_first_case = case is None or not any(case.indices.values())
    marks = item.iter_markers() if is_first_case else case.marks
    return any(mark.name == "also_real" for mark in marks)


def is_live(test):
    return test.nodeid.startswith("tests/live/")


def runs_here(item):
    """Whether this run of pytest takes a live test."""
    config = item.config
    if config.stash.get(IS_SIMULATED, False):
        return runs_simulated(item)
    return config.getoption("--real-stack") or config.getoption("--all-roles") or runs_real(item)
