"""`--cpu-times=N` lists the N tests and files that took the most CPU time.

A test is charged for its process, and for the children that end during it. A shared server or stack thus counts for
the test after which it stops.
"""

import os
import time
from collections import Counter

import pytest

PROPERTY = "cpu_seconds"
"""Also in the output of `--junitxml`."""


def _used_seconds():
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


class CpuTimes:
    """A plugin. It measures in the workers, and reports in the controller."""

    def __init__(self, count):
        self._count = count
        self._seconds_before = 0.0
        self._seconds_by_test = Counter()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        self._seconds_before = _used_seconds()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item, call):
        if call.when == "teardown":
            item.user_properties.append((PROPERTY, _used_seconds() - self._seconds_before))

    def pytest_runtest_logreport(self, report):
        if report.when == "teardown":
            test = report.nodeid.partition("[")[0]
            self._seconds_by_test[test] += dict(report.user_properties)[PROPERTY]

    def pytest_terminal_summary(self, terminalreporter):
        seconds_by_file = Counter()
        for test, seconds in self._seconds_by_test.items():
            seconds_by_file[test.partition("::")[0]] += seconds
        for title, times in ("test, with all its cases", self._seconds_by_test), ("file", seconds_by_file):
            terminalreporter.section(f"CPU seconds by {title} ({times.total():.0f} in all)")
            for name, seconds in times.most_common(self._count):
                terminalreporter.write_line(f"{seconds:7.2f} {name}")
