"""The router's fixtures."""

from tests.routing.conftest import broker, snapshot_dir, spark, topics  # noqa: F401
