"""The router's fixtures."""

from tests.routing.conftest import spark  # noqa: F401
