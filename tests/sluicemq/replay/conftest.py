"""The router's fixtures."""

from tests.routing.conftest import broker, spark, topics  # noqa: F401
