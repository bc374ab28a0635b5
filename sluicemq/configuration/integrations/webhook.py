"""The table `[webhook.NAME]`."""

import re
from typing import Annotated, Literal, Self

from pydantic import Field, PlainValidator, ValidationInfo, model_validator

from sluicemq.configuration.integrations.values import ONE_OR_MORE, Pattern, Rate, Secret, Tls, Topic
from sluicemq.formats.patterns import Template

FIELDS = ("topic", "id", "time", "qos", "content_type")
"""The placeholders besides named levels and user properties."""
PROPERTY_PREFIX = "property."
MAX_RAW_BATCH = 100
"""A raw batch lists its ids in a header, which servers commonly limit to 8 KiB."""
_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_RESERVED_HEADER = re.compile(
    r"content-length|transfer-encoding|webhook-(id|timestamp|signature)", re.IGNORECASE
)
_FIXED_SERVER = re.compile(r"[^/]*//[^/?]*[/?]")


def _text(value: object, info: ValidationInfo) -> Template | Secret:
    if isinstance(value, str):
        return Template.parse(value.strip())
    if not isinstance(value, dict):
        raise ValueError("write a string in quotes")
    return Secret.model_validate(value, context=info.context)


Text = Annotated[Template | Secret, PlainValidator(_text)]


class Webhook(Tls):
    """An HTTP endpoint, and the messages that it gets."""

    filters: Annotated[tuple[Pattern, ...], Field(min_length=1), ONE_OR_MORE]
    url: Text
    method: Literal["POST", "PUT", "PATCH"] = "POST"
    format: Literal["json", "raw"] = "json"
    batch_size: int = Field(default=1, ge=1, le=1_000)
    concurrency: int | None = Field(default=None, ge=1, le=64)
    """Requests at a time, each for other topics. By default 8, and 1 for batches."""
    headers: dict[str, Text] = Field(default_factory=dict)
    signing_secret: Secret | None = None
    timeout_seconds: float = Field(default=10.0, gt=0, le=3_600)
    max_rate: Rate | None = None
    dead_letter_topic: Topic | None = None

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        if self.format == "raw" and self.batch_size > MAX_RAW_BATCH:
            raise ValueError(f"a raw batch can have at most {MAX_RAW_BATCH} messages: lower batch_size")
        for name in self.headers:
            if not _HEADER_NAME.fullmatch(name):
                raise ValueError("a header's name must have only letters, digits and signs such as -")
            if _RESERVED_HEADER.fullmatch(name):
                raise ValueError(f"the worker sets the header {name}: remove it")
        if (
            isinstance(self.url, Template)
            and self.url.names
            and not _FIXED_SERVER.match(self.url.parts[0][0])
        ):
            raise ValueError("the url can have placeholders only in its path and query")
        for text in (self.url, *self.headers.values()):
            for name in sorted(text.names) if isinstance(text, Template) else ():
                self._check_placeholder(name)
        return self

    def _check_placeholder(self, name: str) -> None:
        if self.batch_size > 1:
            raise ValueError(f"{{{name}}} differs between the messages of a batch: remove it, or batch_size")
        is_level = [name in pattern.names for pattern in self.filters]
        if not all(is_level) and (any(is_level) or not (name in FIELDS or name.startswith(PROPERTY_PREFIX))):
            raise ValueError(
                f"{{{name}}} is unknown: use {', '.join(FIELDS)}, {PROPERTY_PREFIX}NAME, or a level that every "
                f"filter names, as in +{name}"
            )
