"""The groups in tests/sharing.py match the tests, and the workers get them in the right order."""

from collections import deque
from random import Random
from unittest.mock import Mock

import pytest

from tests.seeds import seeds
from tests.sharing import GROUPS, SENSITIVE, GroupScheduling, group_of


def test_every_path_exists(pytestconfig):
    assert [group for group in GROUPS if not (pytestconfig.rootpath / group).exists()] == []


def test_any_other_file_is_its_own_group():
    assert (
        group_of("tests/sluicemq/formats/test_topics.py::test_c[a::b]")
        == "tests/sluicemq/formats/test_topics.py"
    )


class Worker:
    """Like one of xdist, it runs a test only once it knows the next one, or that there is none."""

    def __init__(self):
        self.gateway = Mock()
        self.shutting_down = False
        self.queue = deque()

    def send_runtest_some(self, indexes):
        assert not self.shutting_down
        self.queue.extend(indexes)

    def shutdown(self):
        self.shutting_down = True

    def can_run(self):
        return len(self.queue) >= (1 if self.shutting_down else 2)


def run_in_random_order(tests, chance):
    """The tests, in the order in which they finish."""
    workers = [Worker() for _ in range(3)]
    scheduler = GroupScheduling(Mock(getvalue=lambda _option: ["3*popen"]), Mock())
    for worker in workers:
        scheduler.add_node(worker)
        scheduler.add_node_collection(worker, tests)
    scheduler.schedule()
    while ready := [worker for worker in workers if worker.can_run()]:
        worker = chance.choice(ready)
        index = worker.queue.popleft()
        yield tests[index]
        scheduler.mark_test_complete(worker, index)


@pytest.mark.parametrize("seed", seeds(100))
def test_nothing_runs_beside_the_sensitive_groups(seed):
    chance = Random(seed)

    def tests_of(groups):
        return [f"{group}::test_{number}" for group in groups for number in range(chance.randint(1, 6))]

    ordinary = tests_of(f"tests/test_{number}.py" for number in range(chance.randint(3, 8)))
    sensitive = tests_of(SENSITIVE)
    finished = list(run_in_random_order([*ordinary, *sensitive], chance))

    assert sorted(finished[: len(ordinary)]) == sorted(ordinary)
    assert finished[len(ordinary) :] == sensitive
