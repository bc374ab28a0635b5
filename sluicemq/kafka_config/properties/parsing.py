"""The syntax of a properties file."""

from __future__ import annotations

import re
from collections.abc import Collection
from pathlib import Path

import javaproperties

from sluicemq.formats.text_files import read_text
from sluicemq.kafka_config.errors import KafkaConfigError

# librdkafka's files have no escapes: a backslash in one of its credentials is a backslash.
_LITERAL_LINE = re.compile(
    r"^[ \t]*sasl\.(?:username|password|oauthbearer\.client\.secret)[ \t]*=.*", re.MULTILINE
)
_PLACEHOLDER = re.compile(r"\$\{\w+:[^}]+\}|\{\{ *[A-Z_]+ *\}\}")


class Properties:
    """The properties of one file. Reading one removes it, so what remains at the end is unused."""

    def __init__(self, path: Path) -> None:
        self._folder = path.parent
        text = _LITERAL_LINE.sub(lambda line: line[0].replace("\\", "\\\\"), _read_text(path))
        # An invisible space after a continuation backslash would end the value there.
        text = re.sub(r"\\[ \t]+(?=\r?\n)", r"\\", text)
        try:
            self.remaining = {name: value.strip() for name, value in javaproperties.loads(text).items()}
        except javaproperties.InvalidUEscapeError:
            raise KafkaConfigError(r"invalid \u escape; write a backslash as \\") from None

    def take(self, *spellings: str) -> str | None:
        """The value of a property, under any of its names."""
        found = {name: self.remaining.pop(name) for name in spellings if name in self.remaining}
        if len(set(found.values())) > 1:
            raise KafkaConfigError(f"{' and '.join(found)} differ; keep one of them")
        for name, value in found.items():
            if _PLACEHOLDER.search(value):
                raise KafkaConfigError(f"{name} contains a placeholder; replace it with the value")
            if "\N{REPLACEMENT CHARACTER}" in value:
                raise KafkaConfigError(f"the value of {name} is not UTF-8; save the file as UTF-8")
        return next(iter(found.values()), None)

    def take_choice(self, choices: Collection[str], *spellings: str) -> str | None:
        """The value of a property that must be one of `choices`, in any letter case."""
        value = self.take(*spellings)
        if value is None:
            return None
        for choice in choices:
            if choice.lower() == value.lower():
                return choice
        raise KafkaConfigError(
            f"the value of {spellings[0]} is not supported; use {', '.join(filter(None, choices))}"
        )

    def take_path(self, *spellings: str) -> Path | None:
        """A path; a relative one is looked for beside the properties file, then in the working directory."""
        value = self.take(*spellings)
        if not value:
            return None
        path = Path(value).expanduser()
        beside = self._folder / path
        return path if path.exists() and not beside.exists() else beside


def _read_text(path: Path) -> str:
    # Java's files are ISO 8859-1 and librdkafka's are UTF-8. The difference matters only in a value that is used.
    text = read_text(path, errors="replace")
    if text.lstrip().startswith(("-----BEGIN", "{")):
        raise KafkaConfigError("not a properties file; expected lines such as security.protocol=SASL_SSL")
    return text
