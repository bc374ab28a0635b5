"""A test's mark names its suite, and `--suite` selects suites. A test without such a mark is in the quick one."""

import re

QUICK = "quick"
HOSTS = "hosts"
"""Needs root and changes namespaces, so it runs only when `--suite` names it."""
SUITES = (QUICK, "integration", "simulation", "system", "long", HOSTS)
"""If a test has several marks, such as its module's and its own, the last of these counts."""

_MODULE_MARK = re.compile(rf"^pytestmark = \[?\s*pytest\.mark\.({'|'.join(SUITES)})\b", re.MULTILINE)


def suite_of(item):
    """The suite of a collected test."""
    marks = {mark.name for mark in item.iter_markers()}
    if "long_repeats" in marks and any(item.callspec.indices.values()):
        marks.add("long")
    return next((suite for suite in reversed(SUITES) if suite in marks), QUICK)


def has_no_quick_test(path):
    """Whether a module's `pytestmark` begins with a suite. Its imports may be missing, so this reads its text."""
    return path.match("test_*.py") and _MODULE_MARK.search(path.read_text("utf-8")) is not None
