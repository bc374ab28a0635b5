"""How tests are distributed over pytest-xdist workers. It has no effect on which tests run.

Tests that share an expensive fixture form a group, which runs in one worker so that the fixture starts once. Any other
file is a group by itself.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import cache
from pathlib import Path

from xdist.scheduler import LoadScopeScheduling

from tests.suites import QUICK, SUITES, suite_of

SEQUENCES = (
    # Two stacks on two cores take about twice as long, or more.
    (
        "tests/live/",
        "tests/docs/test_integrations.py",
        "tests/upgrade/",
        "tests/compatibility/test_versions.py",
        "tests/sizes/",
        "tests/live/failures/",
        "tests/slow_kafka/",
        "tests/cluster/",
    ),
    ("tests/library/test_platforms.py", "tests/ageing/"),
    # A worker's Spark sessions share one JVM, which warms up once.
    ("tests/test_smoke.py", "tests/library/", "tests/sinks/", "tests/routing/"),
    ("tests/stores/",),
    ("tests/identity/",),
    ("tests/admin/api/",),
)
"""Groups by path prefix; the longest match counts. One worker runs each row, and the rows start in this order."""
SENSITIVE = ("tests/bench/chaos/test_run.py", "tests/routing/test_job.py", "tests/storm/")
"""The groups that suffer most from a busy machine. One worker runs them, once only `BACKGROUND` is left."""
BACKGROUND = ("tests/simulation/test_seeds.py", "tests/simulation/live/")
"""Groups on a virtual clock. They use the CPU that the sensitive groups leave idle, about one core of two."""
GROUPS = [group for sequence in (*SEQUENCES, SENSITIVE, BACKGROUND) for group in sequence]
_SENSITIVE_SCOPE = SENSITIVE[0]
_FEW_TESTS = 2
"""xdist gives a worker more work when it has only this many tests left."""
_NICENESS = 10
"""A tenth of the usual share. With the lowest priority, other programs on the machine would starve the background."""
BACKGROUND_TIMEOUT = 1_800
"""Seconds for each test of the background, which may have to wait for the sensitive groups."""


def group_of(node_id):
    """The group of a test."""
    path = node_id.partition("::")[0]
    if path.startswith("tests/notebooks/"):  # They use the live tests' stack.
        return "tests/live/"
    return max(filter(path.startswith, GROUPS), key=len, default=path)


def changes_named_group(item, next_item):
    """Whether a worker leaves or enters one of the named groups after this test."""
    if next_item is None:
        return False
    groups = {group_of(item.nodeid), group_of(next_item.nodeid)}
    return len(groups) > 1 and not groups.isdisjoint(GROUPS)


def in_start_order(items):
    """The sequences first, then the other files by their slowest suite, the sensitive groups and the background."""
    last = (*SENSITIVE, *BACKGROUND)
    groups = [group for sequence in SEQUENCES for group in sequence]
    slowest_first = sorted(items, key=lambda item: -SUITES.index(suite_of(item)))
    groups += [group for item in slowest_first if (group := group_of(item.nodeid)) not in last]
    ranks = {group: rank for rank, group in enumerate(dict.fromkeys([*groups, *last]))}
    return sorted(items, key=lambda item: ranks[group_of(item.nodeid)])


def runs_beside_sensitive_tests(test):
    """Whether a test is in the background, while another worker may have a test that needs the CPU."""
    is_worker = hasattr(test.config, "workerinput")
    if not is_worker or group_of(test.nodeid) not in BACKGROUND:
        return False
    return any(item.nodeid.startswith(SENSITIVE) and suite_of(item) != QUICK for item in test.session.items)


@cache
def lower_priority():
    """Lower the priority of this process and its later children, for good.

    Linux may share the CPU equally among sessions, and a process's priority then counts only within its own. So the
    worker starts a session, and lowers that one's priority too.
    """
    os.setsid()
    os.nice(_NICENESS)
    with suppress(OSError):  # a kernel without that feature
        Path("/proc/self/autogroup").write_text(str(_NICENESS))


class GroupScheduling(LoadScopeScheduling):
    """Gives each sequence or file to one worker, in collection order."""

    def _split_scope(self, nodeid):
        group = group_of(nodeid)
        return next((sequence[0] for sequence in (*SEQUENCES, SENSITIVE) if group in sequence), group)

    def schedule(self):
        # By default xdist starts with the group that has the most tests, which is not the slowest.
        self.config.option.loadscopereorder = False
        super().schedule()

    def _reschedule(self, node):
        if next(iter(self.workqueue), None) == _SENSITIVE_SCOPE:
            self._prepare_for_sensitive_groups()
        else:
            super()._reschedule(node)

    def _prepare_for_sensitive_groups(self):
        """The busiest worker gets them, once the others have stopped or have only the background left."""
        running = [worker for worker in self.registered_collections if not worker.shutting_down]
        in_foreground = [
            worker for worker in running if self.assigned_work[worker].keys().isdisjoint(BACKGROUND)
        ]
        if not in_foreground:
            return  # The last one has crashed, and its replacement is starting.
        busiest = max(in_foreground, key=self._foreground_pending_of)
        for worker in running:
            if worker is not busiest and self._pending_of(self.assigned_work[worker]) <= _FEW_TESTS:
                self._assign_background_or_stop(worker)
        if not any(self._foreground_pending_of(worker) for worker in self.nodes if worker is not busiest):
            super()._reschedule(busiest)

    def _assign_background_or_stop(self, worker):
        if len(self.workqueue) == 1:
            worker.shutdown()
            return
        self.workqueue.move_to_end(_SENSITIVE_SCOPE)
        self._assign_work_unit(worker)
        self.workqueue.move_to_end(_SENSITIVE_SCOPE, last=False)

    def _foreground_pending_of(self, worker):
        work = self.assigned_work[worker]
        return self._pending_of({scope: tests for scope, tests in work.items() if scope not in BACKGROUND})
