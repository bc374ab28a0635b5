"""Where a test of whole nodes runs: on the simulation (tests/simulation/live), on a real stack, or on both.

A test in tests/live that uses the fixture `stack` runs on the simulation alone. So does one that uses the fixture
`kafka`, in a module with the mark `simulated`. Two marks make exceptions:

* `also_real`: its first case, or the case with the mark, also runs on a real stack. Each main feature and each kind of
  fault has such a test.
* `only_real(reason)`: it needs what the simulation lacks, such as another program, HTTP, Spark or real memory.

The mark of its suite applies only to the real stack: CI runs every simulated case. With `--real-stack` or
`--all-roles`, all cases run on a real stack.
"""

import re

import pytest

IS_SIMULATED = pytest.StashKey[bool]()
"""Set in the configuration of a run on the simulation."""
_MODULE_MARK = re.compile(r"^pytestmark = .*\bpytest\.mark\.simulated\b", re.MULTILINE)
VENUE_MARKS = (
    "simulated: the tests of this module that use Kafka run on the simulation; see tests/venues.py",
    "also_real: the first case of this test also runs on a real stack; see tests/venues.py",
    "only_real(reason): this test cannot run on the simulation; see tests/venues.py",
)


def runs_simulated(test):
    """Of a collected case or of its function's definition."""
    if test.get_closest_marker("only_real"):
        return False
    fixtures = test._fixtureinfo.names_closure
    if test.get_closest_marker("simulated"):
        return "kafka" in fixtures
    return _is_live(test) and "stack" in fixtures


def runs_real(item):
    if not runs_simulated(item):
        return True
    case = getattr(item, "callspec", None)
    is_first_case = case is None or not any(case.indices.values())
    marks = item.iter_markers() if is_first_case else case.marks
    return any(mark.name == "also_real" for mark in marks)


def runs_here(item):
    """Whether this run of pytest takes a test."""
    config = item.config
    if config.stash.get(IS_SIMULATED, False):
        has_venue = _is_live(item) or item.get_closest_marker("simulated")
        return runs_simulated(item) or not has_venue  # Any other test was asked for by name.
    return config.getoption("--real-stack") or config.getoption("--all-roles") or runs_real(item)


def modules_with_simulated_tests(root):
    """Found by their text, because importing all tests would take longer than running these."""
    modules = sorted(root.glob("tests/**/test_*.py"))
    marked = [path for path in modules if _MODULE_MARK.search(path.read_text("utf-8"))]
    return ["tests/live", *(str(path.relative_to(root)) for path in marked)]


def _is_live(test):
    return test.nodeid.startswith("tests/live/")
