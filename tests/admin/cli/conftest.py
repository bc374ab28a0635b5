"""Fixtures shared by the CLI tests."""

import logging
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from sluicemq.identity.database import Database, open_database
from tests.admin.cli.identity_command import Command


@pytest.fixture
def sluicemq(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Command:
    """The command, on an empty database."""
    return Command(tmp_path, monkeypatch, capsys)


@pytest.fixture
def database(sluicemq: Command) -> Iterator[Database]:
    """The command's database."""
    with closing(open_database(sluicemq.url)) as database:
        yield database


@pytest.fixture(autouse=True)
def log_of_all_tests() -> Iterator[None]:
    """Restore the logging configuration, which commands change for the whole process."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
