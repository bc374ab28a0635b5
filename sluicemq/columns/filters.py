"""MQTT filters as Spark conditions. A wildcard may have a name, as in `sensors/+device/#rest`."""

from __future__ import annotations

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from sluicemq.formats.patterns import TopicPattern


class NamedFilter(TopicPattern):
    """A pattern that applies to a column of topics."""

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
        """`value` for a column."""
        number = self.names[name]
        if self.filter.split("/")[number] == "+":
            return _level(topic, number)
        return F.regexp_extract(topic, f"(?s)\\A(?:[^/]*/){{{number}}}(.*)", 1)


def _head(topic: Column, levels: int) -> Column:
    """A topic's first levels, or all of it if it has no more."""
    return F.substring_index(topic, "/", levels)


def _level(topic: Column, number: int) -> Column:
    return F.substring_index(_head(topic, number + 1), "/", -1)
