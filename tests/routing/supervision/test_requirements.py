"""A Spark that cannot run the router is reported with its remedy."""

from unittest.mock import MagicMock

import pytest

from routing.errors import RouterFailedError
from routing.supervision.requirements import EXECUTOR_SECONDS, Requirements


def requirements(slots, queries=2, **jvm):
    return Requirements(MagicMock(task_slots=lambda: slots, **jvm), "t", lambda: 4, queries, lambda: 0)


def test_a_local_router_exits_only_if_it_cannot_route():
    with pytest.raises(RouterFailedError, match=r"spark-defaults\.conf"):
        requirements(16, has_kafka_connector=False).check()
    with pytest.raises(RouterFailedError, match=r"2 for the 4 partitions.*local\[12\]"):
        requirements(2).check()
    assert "rollovers" in requirements(4).check()
    assert [requirements(*enough).check() for enough in ((8, 2), (4, 1), (1, 0))] == [None] * 3


def test_a_cluster_has_time_to_provide_executors(caplog):
    cluster = requirements(2, is_local=False)
    assert cluster.check() is None
    cluster.clock = lambda: EXECUTOR_SECONDS
    assert "2 for the 4 partitions" in cluster.check()
    assert [cluster.check()] == caplog.messages
    cluster.jvm.task_slots = lambda: 8
    assert cluster.check() is None
