"""Reads and validates the integrations file. Its errors quote no URL, header or secret."""

import re
import tomllib
from collections.abc import Iterator
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Self, get_args

from pydantic import Field, ValidationError, model_validator

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.bridge import Bridge, Broker
from sluicemq.configuration.integrations.kafka import FromKafka, ToKafka, check_loops
from sluicemq.configuration.integrations.values import Table
from sluicemq.configuration.integrations.webhook import Webhook
from sluicemq.formats.text_files import TextFileError, read_text
from sluicemq.telemetry.escaping import printable

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
_FILTER_KEYS = ("filters", "filter", "topics", "topic")
"""The tables have different names for their MQTT topics."""
_PROBLEMS = {
    "extra_forbidden": "unknown key; docs/integrations.md lists the keys",
    "missing": "it is missing",
    "model_type": "expected a table, as in [webhook.NAME] or { key = value }",
    "dict_type": "expected a table, as in [webhook.NAME] or { key = value }",
    "tuple_type": "expected a list in [brackets]",
    "too_short": "the list is empty",
}


class Integrations(Table):
    """The whole file."""

    broker: Broker = Broker()
    """How bridges and webhooks connect to SluiceMQ."""
    bridge: dict[str, Bridge] = Field(default_factory=dict)
    webhook: dict[str, Webhook] = Field(default_factory=dict)
    to_kafka: dict[str, ToKafka] = Field(default_factory=dict)
    from_kafka: dict[str, FromKafka] = Field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        """Those of all integrations."""
        return [*self.bridge, *self.webhook, *self.to_kafka, *self.from_kafka]

    @model_validator(mode="after")
    def _has_valid_names(self) -> Self:
        if not (names := self.names):
            raise ValueError("there is no integration: add a table such as [bridge.NAME] or [webhook.NAME]")
        for name in names:
            if not _NAME.fullmatch(name):
                raise ValueError(f"the name {name[:80]!r} is invalid: use up to 64 letters, digits, - and _")
            if names.count(name) > 1:
                raise ValueError(f"two integrations have the name {name}: give each its own")
        return self

    @model_validator(mode="after")
    def _has_no_loop(self) -> Self:
        check_loops(self.to_kafka, self.from_kafka)
        return self


def read_integrations(file: Path) -> Integrations:
    """Read the file, but not the secrets and certificates that it names; raises `ConfigurationError`."""
    try:
        return Integrations.model_validate(tomllib.loads(read_text(file)), context=file.absolute().parent)
    except TextFileError as error:
        raise ConfigurationError(f"{error}.") from None
    except tomllib.TOMLDecodeError as error:
        raise ConfigurationError(f"{file} is not TOML: {error}.") from None
    except ValidationError as error:
        raise ConfigurationError(printable(f"{file}: {'. '.join(_describe(error))}.")) from None


def _describe(error: ValidationError) -> Iterator[str]:
    errors = error.errors()
    meant = {
        invalid["loc"]: _nearest_key(invalid["loc"])
        for invalid in errors
        if invalid["type"] == "extra_forbidden"
    }
    # A misspelled key is also a missing one, and a list of invalid items is also too short.
    implied = {("missing", (*place[:-1], key)) for place, key in meant.items()}
    implied |= {
        ("too_short", invalid["loc"][:length]) for invalid in errors for length in range(len(invalid["loc"]))
    }
    for invalid in errors:
        if (invalid["type"], invalid["loc"]) in implied:
            continue
        place = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in invalid["loc"])
        problem = invalid["msg"].removeprefix("Value error, ").replace("Input should", "it should")
        problem = _PROBLEMS.get(invalid["type"], problem)
        if key := meant.get(invalid["loc"]):
            problem = f"unknown key; the nearest is {key}"
        yield ": ".join(filter(None, (place[1:], problem)))


def _nearest_key(place: tuple[int | str, ...]) -> str | None:
    """The valid key of the same table that is most like an unknown one, if any is."""
    table: Any = Integrations
    for part in place[:-1]:
        if hasattr(table, "model_fields"):
            table = table.model_fields[part].annotation
        else:  # a dict or a list of tables
            table = next(
                (argument for argument in get_args(table) if hasattr(argument, "model_fields")), None
            )
    keys = list(getattr(table, "model_fields", ()))
    given = str(place[-1]).lower()
    synonyms = [key for key in _FILTER_KEYS if key in keys] if given in _FILTER_KEYS else []
    return next(iter(synonyms or get_close_matches(given, keys, 1)), None)
