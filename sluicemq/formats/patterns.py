"""Filters whose wildcards have names, as in `sensors/+device/#rest`, and templates that use such names."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from string import Formatter
from typing import Self

from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import is_exclusive, parse_share, validate_filter


@dataclass(frozen=True)
class TopicPattern:
    """A filter, and the names of its wildcards."""

    filter: str
    """Without the names."""
    names: dict[str, int]
    """Each name's level, from 0."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a filter; raises `TopicError`. `+name` is invalid in MQTT, so it cannot be a literal level."""
        levels = text.split("/")
        names = dict[str, int]()
        for number, level in enumerate(levels):
            if level[:1] in ("+", "#") and (name := level[1:]).isidentifier():
                if name in names:
                    raise TopicError(f"filter {text!r} uses the name {name} twice")
                levels[number] = level[0]
                names[name] = number
        validate_filter(filter := "/".join(levels))
        if parse_share(filter) or is_exclusive(filter):
            raise TopicError(f"filter {text!r}: remove its prefix, which applies only to MQTT clients")
        return cls(filter, names)

    def value(self, topic: str, name: str) -> str:
        """What a named wildcard matches in a matching topic. For `#` it is empty at the parent level."""
        number = self.names[name]
        levels = topic.split("/")[number:]
        return levels[0] if self.filter.split("/")[number] == "+" else "/".join(levels)


@dataclass(frozen=True)
class Template:
    """Text with `{name}` placeholders. `{{` and `}}` are literal braces, and `$${name}` has a literal `$`."""

    parts: tuple[tuple[str, str | None], ...]
    """Each is a literal text and the name that follows it, if any."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a template; raises `ValueError`, which quotes at most a placeholder's name."""
        problem = ValueError("write a placeholder as {name}, and a literal brace twice")
        try:
            parts = list(Formatter().parse(text))
        except ValueError:
            raise problem from None
        if any(name == "" or format or conversion for _, name, format, conversion in parts):
            raise problem
        return cls(tuple((_text_before(name, literal), name) for literal, name, _, _ in parts))

    @property
    def names(self) -> set[str]:
        """Those of its placeholders."""
        return {name for _, name in self.parts if name}

    def render(self, value_of: Callable[[str], str]) -> str:
        """Replace the placeholders. Their values are not searched for further ones."""
        return "".join(literal + (value_of(name) if name else "") for literal, name in self.parts)


def _text_before(name: str | None, literal: str) -> str:
    """Rejects `${name}`, which is how access rules and shells write a placeholder."""
    if name is None or not literal.endswith("$"):
        return literal
    if not literal.endswith("$$"):
        raise ValueError(f"write {{{name}}} instead of ${{{name}}}, or $${{{name}}} for a $ before the value")
    return literal[:-1]
