"""How tests are distributed over pytest-xdist workers. It has no effect on which tests run.

Tests that share an expensive fixture form a group, which runs in one worker so that the fixture starts once. Any other
file is a group by itself.
"""

from __future__ import annotations

from xdist.scheduler import LoadScopeScheduling

from tests.suites import SUITES, suite_of

SEQUENCES = (
    # Two stacks on two cores take about twice as long, or more. The groups that suffer most from a busy machine
    # are last, when the other workers have finished. Linux gives each session an equal share of the CPU. Each
    # component of a stack has its own, but all workers, with their clients and jobs, have one together.
    (
        "tests/live/",
        "tests/docs/test_integrations.py",
        "tests/upgrade/",
        "tests/compatibility/test_versions.py",
        "tests/sizes/",
        "tests/live/failures/",
        "tests/slow_kafka/",
        "tests/cluster/",
        "tests/bench/chaos/test_run.py",
        "tests/routing/test_job.py",
        "tests/storm/",
    ),
    ("tests/library/test_platforms.py", "tests/ageing/"),
    # A worker's Spark sessions share one JVM, which warms up once.
    ("tests/test_smoke.py", "tests/library/", "tests/sinks/", "tests/routing/"),
    ("tests/stores/",),
    ("tests/identity/",),
    ("tests/admin/api/",),
)
"""Groups by path prefix; the longest match counts. One worker runs each row, and the rows start in this order."""
GROUPS = [group for sequence in SEQUENCES for group in sequence]


def group_of(node_id):
    """The group of a test."""
    path = node_id.partition("::")[0]
    if path.startswith("tests/notebooks/"):  # They use the live tests' stack.
        return "tests/live/"
    return max(filter(path.startswith, GROUPS), key=len, default=path)


def ends_named_group(item, next_item):
    """Whether a worker moves on from one of the named groups after this test."""
    group = group_of(item.nodeid)
    return group in GROUPS and next_item is not None and group_of(next_item.nodeid) != group


def in_start_order(items):
    """The named groups first, and then the files by their slowest suite."""
    ranks = {group: rank for rank, group in enumerate(GROUPS)}
    for item in sorted(items, key=lambda item: -SUITES.index(suite_of(item))):
        ranks.setdefault(group_of(item.nodeid), len(ranks))
    return sorted(items, key=lambda item: ranks[group_of(item.nodeid)])


class GroupScheduling(LoadScopeScheduling):
    """Gives each sequence or file to one worker, in collection order."""

    def _split_scope(self, nodeid):
        group = group_of(nodeid)
        return next((sequence[0] for sequence in SEQUENCES if group in sequence), group)

    def schedule(self):
        # By default xdist starts with the group that has the most tests, which is not the slowest.
        self.config.option.loadscopereorder = False
        super().schedule()
