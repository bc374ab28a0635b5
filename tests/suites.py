"""Which tests belong to `make test-system` without an explicit `system` mark."""

from __future__ import annotations

SYSTEM_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/bench/chaos/test_run.py",
    "tests/docs/deployment/",
    "tests/live/failures/",
    "tests/live/test_spark_cluster.py",
    "tests/notebooks/",
    "tests/packaging/",
)


def is_system_test(item):
    """Whether a test is in one of these paths, or drives a browser."""
    return item.nodeid.startswith(SYSTEM_PATHS) or "browser" in item.fixturenames
