"""How tests are distributed over pytest-xdist workers. It has no effect on which tests run.

Tests that share an expensive fixture form a group, which runs in one worker so that the fixture starts once. Any other
file is a group by itself.
"""

from xdist.scheduler import LoadScopeScheduling

from tests.suites import SUITES, suite_of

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
    ("tests/sluicemq/spark/test_platforms.py", "tests/ageing/"),
    # A worker's Spark sessions share one JVM, which warms up once.
    ("tests/test_smoke.py", "tests/sluicemq/spark/", "tests/sinks/", "tests/routing/"),
    ("tests/sluicemq/stores/",),
    ("tests/sluicemq/identity/",),
    ("tests/admin/api/",),
)
"""Groups by path prefix; the longest match counts. One worker runs each row, and the rows start in this order."""
SENSITIVE = ("tests/chaos/test_run.py", "tests/routing/test_job.py", "tests/storm/")
"""The groups that suffer most from a busy machine. One worker runs them, once the others have stopped."""
GROUPS = [group for sequence in (*SEQUENCES, SENSITIVE) for group in sequence]
_SENSITIVE_SCOPE = SENSITIVE[0]
_SEEDS = ("tests/simulation/test_seeds.py", "tests/simulation/test_planted.py")
"""Their tests share nothing and take seconds, so any worker takes the next."""
_WITH_ROUTER_FIXTURES = tuple(
    f"tests/sluicemq/{package}/" for package in ("columns", "replay", "router_steps", "routes")
)
_FEW_TESTS = 2
"""xdist gives a worker more work when it has only this many tests left."""


def group_of(node_id):
    """The group of a test."""
    path = node_id.partition("::")[0]
    if path.startswith("tests/notebooks/"):  # They use the live tests' stack.
        return "tests/live/"
    if path.startswith(_WITH_ROUTER_FIXTURES):
        return "tests/routing/"
    return max(filter(path.startswith, GROUPS), key=len, default=path)


def changes_named_group(item, next_item):
    """Whether a worker leaves or enters one of the named groups after this test."""
    if next_item is None:
        return False
    groups = {group_of(item.nodeid), group_of(next_item.nodeid)}
    return len(groups) > 1 and not groups.isdisjoint(GROUPS)


def in_start_order(items):
    """The sequences first, then the other files by their slowest suite, and last the sensitive groups."""
    groups = [group for sequence in SEQUENCES for group in sequence]
    slowest_first = sorted(items, key=lambda item: -SUITES.index(suite_of(item)))
    groups += [group for item in slowest_first if (group := group_of(item.nodeid)) not in SENSITIVE]
    ranks = {group: rank for rank, group in enumerate(dict.fromkeys([*groups, *SENSITIVE]))}
    return sorted(items, key=lambda item: ranks[group_of(item.nodeid)])


class GroupScheduling(LoadScopeScheduling):
    """Gives each sequence or file to one worker, in collection order."""

    def _split_scope(self, nodeid):
        group = group_of(nodeid)
        if group in _SEEDS:
            return nodeid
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
        """The busiest worker gets them, once the others have stopped."""
        running = [worker for worker in self.registered_collections if not worker.shutting_down]
        if not running:
            return  # The last one has crashed, and its replacement is starting.
        busiest = max(running, key=self._pending_tests_of)
        for worker in running:
            if worker is not busiest and self._pending_tests_of(worker) <= _FEW_TESTS:
                worker.shutdown()
        if not any(self._pending_tests_of(worker) for worker in self.nodes if worker is not busiest):
            super()._reschedule(busiest)

    def _pending_tests_of(self, worker):
        return self._pending_of(self.assigned_work[worker])
