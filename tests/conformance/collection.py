"""Maps statements to tests by their marks.

A test, a class or a case (`pytest.param`) declares the statements that it covers with
`@pytest.mark.mqtt(v3="3.1.0-2", v5="3.1.0-2 4.13.1-1")`.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest

from tests.conformance.marks import marks_of
from tests.conformance.statements import EDITIONS, StatementError

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
ALL_TESTS = pytest.StashKey[list[pytest.Item]]()
"""The collected tests, before `-m` and `-k` deselect any."""
Shown = dict[tuple[str, str], list[str]]
"""The tests that cover each statement, by edition and id."""


def gather(session: pytest.Session) -> Shown:
    """Look at all tests.

    Where this run has not collected all of them, they are collected in a process of its own.

    Args:
        session: This run.

    Raises:
        StatementError: They cannot be collected, or a mark is not well formed.
    """
    shown: Shown = {}
    for test, positional, named in (
        marks_of(session.config.stash[ALL_TESTS]) if _has_all(session) else _marks()
    ):
        if positional or not named or not named.keys() <= EDITIONS.keys():
            raise StatementError(f"{test}: write @pytest.mark.mqtt(v3=..., v5=...), one of them or both")
        for edition, ids in named.items():
            for id in ids.split():
                tests = shown.setdefault((edition, id), [])
                if test not in tests:
                    tests.append(test)
    return {key: sorted(tests) for key, tests in shown.items()}


def _has_all(session: pytest.Session) -> bool:
    """Whether the arguments select the whole suite."""
    options = session.config.option
    left_out = (options.ignore, options.ignore_glob)
    named = session.config.args_source != pytest.Config.ArgsSource.TESTPATHS
    return not named and not any(left_out) and not options.lf


def _marks() -> list[Any]:
    with tempfile.TemporaryDirectory() as folder:
        found = Path(folder) / "marks.json"
        command = [sys.executable, "-m", "pytest", "--collect-only", "-qq", "-p", "marks", f"--marks={found}"]
        collecting = subprocess.run(
            [*command, "--real-stack", "tests"],
            cwd=ROOT,
            env=os.environ | {"PYTHONPATH": os.pathsep.join((str(HERE), os.environ.get("PYTHONPATH", "")))},
            capture_output=True,
            text=True,
            check=False,
        )
        if collecting.returncode:
            raise StatementError(f"the tests cannot be collected:\n{collecting.stdout}{collecting.stderr}")
        marks: list[Any] = json.loads(found.read_text())
    return marks
