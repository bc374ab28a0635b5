"""Which tests belong to `make test-system` without an explicit `system` mark."""

from __future__ import annotations

SYSTEM_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/stack/test_kafka.py",
    "tests/admin/stack/test_wheel.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/",
    "tests/docs/deployment/",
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


def is_system_test(item):
    """Whether a test is in one of these paths, or drives a browser."""
    return item.nodeid.startswith(SYSTEM_PATHS) or "browser" in item.fixturenames
