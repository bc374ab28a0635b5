"""The two places that settings are read from: the environment and the TOML file."""

import os
import re
import tomllib
from collections.abc import Mapping
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.formats.text_files import TextFileError, read_text

FILE_VARIABLE = "SLUICEMQ_CONFIG"
FILE_HELP = "TOML file with settings; flags and environment variables override it."

_SERVICE_LINK = re.compile(
    r"\w+_(SERVICE_(HOST|PORT(_\w+)?)=|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?=|PORT=(tcp|udp|sctp)://)"
)
"""Matches the NAME=VALUE that Kubernetes injects per Service. Only the value sets `<SERVICE>_PORT` apart from ours."""


class Source(StrEnum):
    """Where a value comes from, unless a flag overrides it."""

    ENVIRONMENT = "environment"
    FILE = "file"
    DEFAULT = "default"


def environment() -> dict[str, str]:
    """The environment variables, without Kubernetes service links."""
    return {name: value for name, value in os.environ.items() if not _SERVICE_LINK.match(f"{name}={value}")}


def select_file(path: Path | None) -> None:
    """Use this file in this process and its children; None keeps the one in `SLUICEMQ_CONFIG`, if any."""
    if path := path or file_path():
        os.environ[FILE_VARIABLE] = str(path.expanduser().absolute())


def file_path() -> Path | None:
    """The selected file."""
    return Path(name) if (name := os.environ.get(FILE_VARIABLE)) else None


def file_table(name: str = "") -> Mapping[str, Any]:
    """A table of the selected file by its dotted name, or the whole file; empty if there is none.

    Raises:
        ConfigurationError: The file cannot be read, or has a value in place of the table.
    """
    path = file_path()
    table = _read(path) if path else {}
    for part in filter(None, name.split(".")):
        table = table.get(part, {})
        if not isinstance(table, dict):
            raise ConfigurationError(f"{part} in {path} must be a table: put its settings under [{name}].")
    return table


@cache  # A running process must not pick up edits that nothing has checked.
def _read(path: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(read_text(path))
    except TextFileError as error:
        raise ConfigurationError(f"The configuration file {error}.") from None
    except (ValueError, RecursionError) as error:
        raise ConfigurationError(
            f'{path} is not valid TOML: {error}. Write each setting as name = "text", a number, true or false.'
        ) from None
