"""Which tests belong to `make test-system` without an explicit `system` mark, and which of them are slow."""

from __future__ import annotations

SYSTEM_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/stack/test_kafka.py",
    "tests/admin/stack/test_wheel.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/",
    "tests/docs/deployment/",
    "tests/docs/test_tutorial.py",
    # Every test in these four files starts its own cluster of gateways.
    "tests/coordinator/shares/applications/test_on_kafka.py",
    "tests/edge/gateway/delivery/applications/test_on_kafka.py",
    "tests/coordinator/sessions/test_cluster.py",
    "tests/coordinator/shares/test_dispatcher.py",
    "tests/live/failures/",
    "tests/live/test_spark_cluster.py",
    "tests/notebooks/",
    "tests/packaging/",
    "tests/routing/hooks/test_on_kafka.py",
    "tests/upgrade/",
)

SLOW_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/stack/test_sink.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/",
    "tests/docs/test_tutorial.py",
    "tests/live/failures/",
    "tests/live/test_spark_cluster.py",
    "tests/notebooks/",
    "tests/routing/",
    "tests/sinks/",
)
"""The system tests here start or restart Spark JVMs, or run three brokers. CI runs them last, if it has the time."""


def is_system_test(item):
    """Whether a test is in one of these paths, or drives a browser."""
    return item.nodeid.startswith(SYSTEM_PATHS) or "browser" in item.fixturenames


def is_slow_test(item):
    """Whether it is a system test in one of the slow paths."""
    return item.get_closest_marker("system") is not None and item.nodeid.startswith(SLOW_PATHS)
