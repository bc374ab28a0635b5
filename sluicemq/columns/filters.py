"""MQTT filters as Spark conditions. A wildcard may have a name, as in `sensors/+device/#rest`."""

from __future__ import annotations

from dataclasses import dataclass

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import is_exclusive, parse_share, validate_filter


@dataclass(frozen=True)
class NamedFilter:
    """A filter, and the names of its wildcards."""

    filter: str
    """Without the names."""
    names: dict[str, int]
    """Each name's level, from 0."""

    @classmethod
    def parse(cls, text: str) -> NamedFilter:
        """Parse a filter; raises `TopicError`. `+name` is invalid in MQTT, so it cannot be a literal level."""
        levels, names = text.split("/"), dict[str, int]()
        for number, level in enumerate(levels):
            if level[:1] in ("+", "#") and (name := level[1:]).isidentifier():
                if name in names:
                    raise TopicError(f"filter {text!r} uses the name {name} twice")
                levels[number], names[name] = level[0], number
        validate_filter(filter := "/".join(levels))
        if parse_share(filter) or is_exclusive(filter):
            raise TopicError(f"filter {text!r}: remove its prefix, which applies only to MQTT clients")
        return cls(filter, names)

    def matches(self, topic: Column) -> Column:
        """Whether a topic matches, as in `sluicemq.formats.topics.matches`."""
        levels = self.filter.split("/")
        if "+" in levels:
            # Byte searches, because a regular expression or a split first copies each topic.
            fixed = [level for level in levels if level != "#"]
            found = _head(topic, len(fixed) - 1) != topic
            if levels[-1] != "#":
                found &= _head(topic, len(fixed)) == topic
            for number, level in enumerate(fixed):
                if level != "+":
                    found &= _level(topic, number) == level
        elif levels[-1] != "#":
            found = topic == self.filter
        else:
            found = topic.startswith(self.filter[:-1]) | (topic == self.filter[:-2])
        # [MQTT-4.7.2-1]
        return found & ~topic.startswith("$") if levels[0] in ("+", "#") else found

    def level(self, topic: Column, name: str) -> Column:
        """What a named wildcard matches in a matching topic. For `#` it is empty at the parent level."""
        number = self.names[name]
        if self.filter.split("/")[number] == "+":
            return _level(topic, number)
        return F.regexp_extract(topic, f"(?s)\\A(?:[^/]*/){{{number}}}(.*)", 1)


def _head(topic: Column, levels: int) -> Column:
    """A topic's first levels, or all of it if it has no more."""
    return F.substring_index(topic, "/", levels)


def _level(topic: Column, number: int) -> Column:
    return F.substring_index(_head(topic, number + 1), "/", -1)
