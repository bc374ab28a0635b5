"""Checks the files that settings name."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import get_args

from sluicemq.configuration.catalog import SETTINGS
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.model import upper_case_environment
from sluicemq.configuration.sources import file_path, file_table

_FOLDERS = ("gateway.spool",)  # created at start-up
_FILE_FLAGS = (("router", "hooks"), ("up", "hooks"), ("up", "integrations"))


def check_named_files() -> None:
    """Raise `ConfigurationError` naming every setting whose file cannot be read."""
    problems = []
    for name, path in _named_files():
        try:
            # A named pipe must not block the check.
            open(os.path.expanduser(path), "rb", opener=_open_without_waiting).close()  # noqa: PTH111
        except (OSError, ValueError) as error:
            problems.append(f"{name}: cannot read {path} ({getattr(error, 'strerror', error)}).")
    if problems:
        raise ConfigurationError(f"{' '.join(problems)} Check the path and its permissions.")


def _named_files() -> Iterator[tuple[str, str]]:
    variables = upper_case_environment()
    for setting in SETTINGS.values():
        is_file = Path in get_args(setting.field.annotation) and setting.key not in _FOLDERS
        if is_file and (path := setting.lookup(variables)[0]):
            yield setting.written_as(), str(path)
    for table, flag in _FILE_FLAGS:
        if path := file_table(table).get(flag):
            yield f"{table}.{flag} in {file_path()}", str(path)


def _open_without_waiting(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NONBLOCK)
