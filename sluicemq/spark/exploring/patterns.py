"""Groups topics into filters, by guessing which levels identify a device."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable

_MOST_NAMES = 20
"""More different values in a level are identifiers, whatever they look like."""

_Rest = tuple[str, list[str]]
"""A topic, and its levels that are not grouped yet."""


def find_patterns(topics: Iterable[str]) -> dict[str, list[str]]:
    """Topics by a filter that matches them."""
    found: dict[str, list[str]] = defaultdict(list)
    waiting: list[tuple[list[str], list[_Rest]]] = [([], [(topic, topic.split("/")) for topic in topics])]
    while waiting:
        prefix, members = waiting.pop()
        children: dict[str, list[_Rest]] = defaultdict(list)
        for topic, levels in members:
            if len(levels) == len(prefix):
                found["/".join(prefix)].append(topic)
            else:
                children[levels[len(prefix)]].append((topic, levels))
        if identifiers := _identifiers(children, len(prefix)):
            children["+"] = [member for level in identifiers for member in children.pop(level)]
        waiting += [([*prefix, level], below) for level, below in children.items()]
    return found


def _identifiers(children: dict[str, list[_Rest]], depth: int) -> set[str]:
    """The values of a level that have digits, that have the same subtopics as another, or that are very many."""
    # A leading wildcard would not match `$SYS`.
    levels = [level for level in children if depth or not level.startswith("$")]
    if len(levels) > _MOST_NAMES and depth:
        return set(levels)
    alike: dict[object, list[str]] = defaultdict(list)
    for level in levels:
        subtopics = frozenset(tuple(own[depth + 1 :]) for _, own in children[level])
        if re.search("[0-9]", level):
            # The first level usually names a vendor, as in `zigbee2mqtt`, so there the letters must agree too.
            alike["digits" if depth else re.sub("[0-9A-Fa-f]", "", level)].append(level)
        if subtopics != {()} and (depth or len(levels) > _MOST_NAMES):
            alike[subtopics].append(level)
    return {level for group in alike.values() if len(group) > 1 for level in group}
