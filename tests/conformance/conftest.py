"""`make conformance` runs the page's test with an option that rewrites the page."""

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    """For `make conformance`."""
    parser.addoption(
        "--write-conformance", action="store_true", help="write docs/development/conformance.md again"
    )
