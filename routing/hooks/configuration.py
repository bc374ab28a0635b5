"""The hooks' configuration: a TOML file, read and checked before the router starts (docs/hooks.md)."""

import hashlib
import json
import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from routing.errors import HooksError
from sluicemq.contracts.routed_record import MAX_RULES
from sluicemq.formats.text_files import MIB, TextFileError, read_text

DROP, SKIP = "drop", "skip"
"""When a transformation fails on a message: the message is dropped, or it passes unchanged."""
NO_HOOKS = "the hooks file has no transformation and no rule, so every message passes unchanged"


@dataclass(frozen=True)
class Statement:
    """SQL text and its location, for error messages."""

    text: str
    location: str
    """Its file, or its entry in the configuration."""


@dataclass(frozen=True)
class Lookup:
    """A static table that transformations may join."""

    name: str
    """The view name in SQL."""
    format: str
    """A Spark data source: `parquet`, `csv`, `jdbc`…"""
    key: tuple[str, ...]
    """The columns that uniquely identify a row."""
    path: str | None = None
    schema: str | None = None
    """As DDL, where the format has none of its own."""
    options: Mapping[str, str] = field(default_factory=dict)
    """Data source options."""


@dataclass(frozen=True)
class Transformation:
    """A step applied to every message: SQL or a function."""

    location: str
    """Its entry in the configuration."""
    sql: Statement | None = None
    function: str | None = None
    """`package.module:function`, DataFrame → DataFrame."""
    on_error: str = DROP

    @property
    def name(self) -> str:
        """Its entry without the file, such as `transformations[0]`."""
        return self.location.rpartition(": ")[2]


@dataclass(frozen=True)
class Rule:
    """Derives at most one additional message from each message."""

    name: str
    number: int
    """Counts from 1. It is part of the derived messages' ids, so it must stay stable."""
    sql: Statement
    kafka_topic: str | None = None
    """Where its messages go instead of to subscribers."""

    @property
    def title(self) -> str:
        """What reports call it."""
        return f"rule {self.name}"


@dataclass(frozen=True)
class HooksConfiguration:
    """The whole file."""

    lookups: tuple[Lookup, ...] = ()
    transformations: tuple[Transformation, ...] = ()
    rules: tuple[Rule, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether it does nothing to any message."""
        return not self.transformations and not self.rules

    @property
    def digest(self) -> str:
        """Names the transformations, wherever their files are; empty if there are none."""
        steps = [(step.sql and step.sql.text, step.function, step.on_error) for step in self.transformations]
        return hashlib.sha256(json.dumps(steps).encode()).hexdigest()[:16] if steps else ""

    @property
    def warnings(self) -> list[str]:
        """What its author may not expect."""
        if self.is_empty:
            return [NO_HOOKS]
        if self.transformations and self.rules:
            return ["rules see only what the transformations leave, so they cannot copy a dropped message"]
        return []


def read_configuration(file: Path) -> HooksConfiguration:
    """Read the configuration. SQL file paths are relative to it.

    Raises:
        HooksError: The file is unreadable or invalid.
    """
    try:
        content = tomllib.loads(_text(file))
    except tomllib.TOMLDecodeError as error:
        raise HooksError(f"{file} is not TOML: {error}") from None
    _Entry(str(file), content).only("lookups", "transformations", "rules")
    lookups = content.get("lookups", {})
    if not isinstance(lookups, dict):
        raise HooksError(f"{file}: lookups must be TOML tables: [lookups.NAME]")
    found = HooksConfiguration(
        tuple(_lookup(_Entry(f"{file}: lookups.{name}", table), name) for name, table in lookups.items()),
        tuple(_transformation(entry, file.parent) for entry in _entries(file, content, "transformations")),
        tuple(_rule(entry, file.parent) for entry in _entries(file, content, "rules")),
    )
    for what in ("name", "number"):
        if (twice := _repeated(getattr(rule, what) for rule in found.rules)) is not None:
            raise HooksError(f"{file}: two rules have the {what} {twice}; give each its own")
    return found


class _Entry:
    """A TOML table with type-checked access to its keys."""

    def __init__(self, location: str, content: Any) -> None:
        if not isinstance(content, dict):
            raise HooksError(f"{location}: expected a table of settings")
        self.location = location
        self._content = content

    def only(self, *known: str) -> None:
        if unknown := sorted(self._content.keys() - set(known)):
            raise HooksError(f"{self.location}: unknown key {unknown[0]}; valid keys are {', '.join(known)}")

    def text(self, name: str) -> str | None:
        value = self._content.get(name)
        if value is not None and (not isinstance(value, str) or not value.strip()):
            raise HooksError(f"{self.location}: {name} must be a non-empty string")
        return value

    def needed_text(self, name: str) -> str:
        if (value := self.text(name)) is None:
            raise HooksError(f"{self.location}: {name} is missing")
        return value

    def number(self, name: str, highest: int) -> int:
        value = self._content.get(name)
        if not isinstance(value, int) or isinstance(value, bool) or not 1 <= value <= highest:
            raise HooksError(f"{self.location}: {name} must be a number from 1 to {highest}")
        return value

    def texts(self, name: str) -> tuple[str, ...]:
        value = self._content.get(name)
        if not isinstance(value, list) or not value or not all(isinstance(text, str) for text in value):
            raise HooksError(f"{self.location}: {name} must be a non-empty list of strings")
        return tuple(value)

    def options(self, name: str) -> dict[str, str]:
        value = self._content.get(name, {})
        if not isinstance(value, dict):
            raise HooksError(f"{self.location}: {name} must be a table")
        return {
            key: str(option).lower() if isinstance(option, bool) else str(option)
            for key, option in value.items()
        }

    def statement(self, folder: Path) -> Statement | None:
        """The statement in `sql`, or in the file named by `file`."""
        text = self.text("sql")
        name = self.text("file")
        if text is not None and name is not None:
            raise HooksError(f"{self.location}: both sql and file are set; remove one")
        if name is not None:
            return Statement(_text(folder / name), str(folder / name))
        return None if text is None else Statement(text, f"{self.location}.sql")


def _lookup(entry: _Entry, name: str) -> Lookup:
    entry.only("format", "path", "schema", "key", "options")
    if not name.isidentifier() or name.lower() == "messages":
        raise HooksError(f"{entry.location}: invalid name; use letters, digits and _ (messages is reserved)")
    return Lookup(
        name,
        entry.needed_text("format"),
        entry.texts("key"),
        entry.text("path"),
        entry.text("schema"),
        entry.options("options"),
    )


def _transformation(entry: _Entry, folder: Path) -> Transformation:
    entry.only("sql", "file", "function", "on_error")
    sql = entry.statement(folder)
    function = entry.text("function")
    if (sql is None) == (function is None):
        raise HooksError(f"{entry.location}: set exactly one of sql, file and function")
    if (on_error := entry.text("on_error") or DROP) not in (DROP, SKIP):
        raise HooksError(f'{entry.location}: on_error must be "{DROP}" or "{SKIP}"')
    return Transformation(entry.location, sql, function, on_error)


def _rule(entry: _Entry, folder: Path) -> Rule:
    entry.only("name", "number", "sql", "file", "kafka_topic")
    name = entry.needed_text("name")
    number = entry.number("number", MAX_RULES)
    if (sql := entry.statement(folder)) is None:
        raise HooksError(f"{entry.location}: set sql or file")
    return Rule(name, number, sql, entry.text("kafka_topic"))


def _entries(file: Path, content: dict[str, Any], name: str) -> list[_Entry]:
    found = content.get(name, [])
    if not isinstance(found, list):
        raise HooksError(f"{file}: write {name} as [[{name}]]")
    return [_Entry(f"{file}: {name}[{at}]", table) for at, table in enumerate(found)]


def _repeated(values: Iterable[object]) -> object | None:
    seen: set[object] = set()
    for value in values:
        if value in seen:
            return value
        seen.add(value)
    return None


def _text(file: Path) -> str:
    try:
        return read_text(file, 16 * MIB)
    except TextFileError as error:
        raise HooksError(str(error)) from None
