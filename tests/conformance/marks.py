"""A pytest plugin that writes each test's `mqtt` marks to a file and runs no tests.

It is loaded by its bare name (`-p marks`), so it must not import project code.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option for the output file."""
    parser.addoption("--marks", metavar="FILE")


def pytest_collection_finish(session: pytest.Session) -> None:
    """Write a list of [test, positional arguments, keyword arguments] as JSON."""
    Path(session.config.getoption("--marks")).write_text(json.dumps(list(marks_of(session.items))))


def marks_of(items: Iterable[pytest.Item]) -> Iterator[tuple[str, tuple[Any, ...], Mapping[str, Any]]]:
    """The marks `mqtt` of tests: (test, positional arguments, keyword arguments)."""
    for item in items:
        callspec = getattr(item, "callspec", None)
        for mark in item.iter_markers("mqtt"):
            # A mark on one case names the case; a mark on all cases names the test.
            is_of_case = callspec is not None and mark in callspec.marks
            name = item.nodeid if is_of_case else item.nodeid.partition("[")[0]
            yield name, mark.args, mark.kwargs
