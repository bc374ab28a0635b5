"""What every command and job does before it reads its flags."""

import logging
import sys
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from sluicemq.configuration.catalog import SETTINGS
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.model import upper_case_environment
from sluicemq.configuration.sources import Source, file_path, file_table, select_file
from sluicemq.configuration.tbmq_names import FLAG_VARIABLES
from sluicemq.configuration.unknown_names import UnknownName, unknown_names
from sluicemq.telemetry.logs import LogFormat, formatter

SHARED_FLAGS = {setting.key: name for name, setting in reversed(SETTINGS.items()) if "." not in setting.key}
"""The variables of the file's top-level keys, which are named like the flags that override them."""

_warned: set[UnknownName] = set()


def load_configuration(file: Path | None, flags: Mapping[str, Collection[str]]) -> list[UnknownName]:
    """Select the file and check all names; returns those for `warn_unknown`.

    Args:
        file: The value of `--config`.
        flags: This command's table in the file, if it has one, with its valid keys.

    Raises:
        ConfigurationError: The file cannot be read, or a security setting is misspelt.
    """
    select_file(file)
    unknown = unknown_names(flags)
    reject_fatal(unknown)
    return unknown


def reject_fatal(unknown: Iterable[UnknownName]) -> None:
    """Raise ConfigurationError if a security setting is misspelt."""
    if fatal := " ".join(str(unknown_name) for unknown_name in unknown if unknown_name.is_fatal):
        raise ConfigurationError(
            f"{fatal} A misspelt security setting prevents start-up: correct or remove it."
        )


def warn_unknown(unknown: Iterable[UnknownName], log_format: str | None = None) -> None:
    """Write a log line for each name, once per process. It works before logging is configured."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(formatter(LogFormat.JSON if str(log_format).lower() == "json" else LogFormat.TEXT))
    log = logging.Logger("configuration")
    log.addHandler(handler)
    for unknown_name in unknown:
        if unknown_name not in _warned:
            _warned.add(unknown_name)
            log.warning("%s", unknown_name)


def configured_text(variable: str) -> str | None:
    """The value that the environment or the file gives a setting with a flag; None if it is unset or empty.

    Raises:
        ConfigurationError: The file has another type where text is needed.
    """
    setting = SETTINGS[variable]
    value, source = setting.lookup(upper_case_environment())
    if source is Source.DEFAULT:
        return None
    if setting.field.annotation in (int, float, bool):
        return str(value) or None  # The flag validates it.
    if not isinstance(value, str):
        name = setting.key.rpartition(".")[2]
        raise ConfigurationError(f'{setting.written_as()} must be text: write {name} = "...".')
    return value or None


def configured_switch(variable: str) -> bool:
    """The value of a Boolean setting; raises ConfigurationError if it has another."""
    setting = SETTINGS[variable]
    try:
        return TypeAdapter(bool).validate_python(configured_text(variable) or setting.field.default)
    except ValidationError:
        raise ConfigurationError(f"{setting.written_as()} must be true or false.") from None


def flag_variable(key: str) -> str:
    """The value of TBMQ's variable for a job's key; empty if there is none."""
    return upper_case_environment().get(FLAG_VARIABLES[key], "").strip() if key in FLAG_VARIABLES else ""


def configured_flag(table: str, name: str, *, repeatable: bool = False) -> list[str]:
    """The values that TBMQ's variable or a command's table gives a flag, as they would be typed.

    Raises:
        ConfigurationError: It is a table, or an array for a flag that is not repeatable.
    """
    if text := flag_variable(f"{table}.{name}"):
        return [text]
    if (value := file_table(table).get(name)) is None:
        return []
    values = value if repeatable and isinstance(value, list) else [value]
    if any(isinstance(element, dict | list) for element in values):
        raise ConfigurationError(
            f"{table}.{name} in {file_path()} takes a single value: remove the brackets."
        )
    return [str(element) for element in values]
