"""How tests are distributed over pytest-xdist workers.

Much of a live test's time is spent waiting, so there are more workers than cores. Tests that share an expensive
fixture form a group, which runs in one worker so that the fixture starts once. Any other file is a group by itself.

With `--one-stack`, one worker runs all `slow` groups in turn, because two stacks on two cores make each other time out.
"""

from __future__ import annotations

from xdist.scheduler import LoadScopeScheduling

from tests.suites import SLOW_PATHS

SHARED_STACK = "shared stack"
GROUPS = {
    "tests/packaging/test_wheel_install.py": "installed wheel",
    "tests/upgrade/": "upgrade",
    "tests/live/failures/": "failure stack",
    "tests/live/test_spark_cluster.py": "Spark cluster",
    "tests/live/": SHARED_STACK,
    "tests/notebooks/": SHARED_STACK,
    "tests/admin/stack/test_embedded.py": SHARED_STACK,
    "tests/routing/": "the router's Spark session",
    "tests/library/": "the library's Spark session",
    "tests/sinks/": "the sinks' Spark session",
    # These two suffer most from a busy machine, so they start when the other worker has finished.
    "tests/slow_kafka/": "slow Kafka",
    "tests/cluster/": "secured Kafka cluster",
    "tests/stores/": "stores",
    "tests/identity/": "identity databases",
}
"""Path prefix → group. The first match counts, and groups start in this order."""


def group_of(node_id):
    """The group of a test."""
    path = node_id.partition("::")[0]
    return next((group for prefix, group in GROUPS.items() if path.startswith(prefix)), path)


def ends_named_group(item, next_item):
    """Whether a worker moves on from one of the named groups after this test."""
    group = group_of(item.nodeid)
    return group in GROUPS.values() and next_item is not None and group_of(next_item.nodeid) != group


def start_order(item):
    """Sort key that starts slow tests first: the named groups, then live tests, then unit tests."""
    named = list(GROUPS.values())
    group = group_of(item.nodeid)
    return named.index(group) if group in named else len(named) + (not item.get_closest_marker("live"))


class GroupScheduling(LoadScopeScheduling):
    """Gives each group to one worker, in collection order."""

    def _split_scope(self, nodeid):
        if self.config.getoption("--one-stack") and nodeid.startswith(SLOW_PATHS):
            return "slow"
        return group_of(nodeid)

    def schedule(self):
        # By default xdist starts with the group that has the most tests, which is not the slowest.
        self.config.option.loadscopereorder = False
        super().schedule()
