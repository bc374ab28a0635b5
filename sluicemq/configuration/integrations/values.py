"""The kinds of values that all tables of the integrations file share."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Self

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainValidator,
    ValidationInfo,
    model_validator,
)

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.formats.errors import TopicError
from sluicemq.formats.patterns import TopicPattern
from sluicemq.formats.text_files import TextFileError, read_text
from sluicemq.formats.topics import validate_topic


class Table(BaseModel):
    """A TOML table. Validate it with the file's folder as the context."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)


def parsed_by(parse: Callable[[str], object]) -> PlainValidator:
    """Validate a string with a function that raises `ValueError` or `TopicError`."""

    def validate(value: object) -> object:
        if not isinstance(value, str):
            raise ValueError("write a string in quotes")
        try:
            return parse(value)
        except TopicError as error:
            raise ValueError(str(error)) from None

    return PlainValidator(validate)


def _beside_file(path: Path, info: ValidationInfo) -> Path:
    return Path(info.context or "") / path


def _topic(text: str) -> str:
    validate_topic(text)
    return text


File = Annotated[Path, AfterValidator(_beside_file)]
"""A relative path begins at the integrations file."""
Topic = Annotated[str, parsed_by(_topic)]
Pattern = Annotated[TopicPattern, parsed_by(TopicPattern.parse)]
Rate = Annotated[float, Field(gt=0, allow_inf_nan=False)]
"""The most messages a second that are sent to a target, repeats included."""
ONE_OR_MORE = BeforeValidator(lambda value: [value] if isinstance(value, str) else value)
"""Accepts a string in place of a list."""


class Secret(Table):
    """Where a secret is. Only the process that needs it reads it."""

    env: str | None = None
    file: File | None = None

    @model_validator(mode="before")
    @classmethod
    def _is_reference(cls, value: object) -> object:
        if not isinstance(value, dict) or list(value) not in (["env"], ["file"]):
            raise ValueError('keep the secret out of this file: write { env = "NAME" } or { file = "PATH" }')
        return value

    def read(self) -> str:
        """The secret, without a final line break; raises `ConfigurationError`."""
        try:
            text = read_text(self.file) if self.file else os.environ.get(self.env or "", "")
        except TextFileError as error:
            raise ConfigurationError(f"{error}.") from None
        if text := text.rstrip("\r\n"):
            return text
        raise ConfigurationError(
            f"{self.file} is empty." if self.file else f"The variable {self.env} is not set."
        )


class Tls(Table):
    """The TLS settings of a connection."""

    ca_file: File | None = None
    """Replaces the system's CAs."""
    cert_file: File | None = None
    key_file: File | None = None
    """By default, the key is in `cert_file`."""
    key_password: Secret | None = None

    @model_validator(mode="after")
    def _key_has_certificate(self) -> Self:
        if (self.key_file or self.key_password) and not self.cert_file:
            raise ValueError("a key needs its cert_file")
        return self
