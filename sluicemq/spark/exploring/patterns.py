"""Groups topics into filters, by guessing which levels identify a device."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable

_MOST_NAMES = 20
"""More different values in a level are identifiers, whatever they look like."""
_MANY_VARIABLES = 3
"""A topic with so many variable levels carries data in its name, so the words between them are data too."""
_DIGIT = re.compile("[0-9]")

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
        if identifiers := _identifiers(children, len(prefix), prefix.count("+")):
            children["+"] = [member for level in identifiers for member in children.pop(level)]
        waiting += [([*prefix, level], below) for level, below in children.items()]
    return found


def _identifiers(children: dict[str, list[_Rest]], depth: int, wildcards: int) -> set[str]:
    """The values of a level that have digits, that have the same subtopics as another, or that are very many.

    After one of the `wildcards` of earlier levels, an empty value counts too, and so does a word among many variables.
    """
    # A leading wildcard would not match `$SYS`.
    levels = [level for level in children if depth or not level.startswith("$")]
    if len(levels) > _MOST_NAMES and depth:
        return set(levels)
    if len(levels) < 2:
        return set()
    alike: dict[object, list[str]] = defaultdict(list)
    for level in levels:
        subtopics = frozenset(tuple(own[depth + 1 :]) for _, own in children[level])
        if _DIGIT.search(level) or (wildcards and not level):
            # The first level usually names a vendor, as in `zigbee2mqtt`, so there the letters must agree too.
            alike["digits" if depth else re.sub("[0-9A-Fa-f]", "", level)].append(level)
        if subtopics != {()} and (depth or len(levels) > _MOST_NAMES):
            alike[subtopics].append(level)
        if wildcards:
            endings = {_ending(rest) for rest in subtopics if _carries_data(rest, wildcards)}
            for ending in endings:
                alike["ending", ending].append(level)
    return {level for group in alike.values() if len(group) > 1 for level in group}


def _is_variable(level: str) -> bool:
    return not level or _DIGIT.search(level) is not None


def _carries_data(rest: tuple[str, ...], wildcards: int) -> bool:
    variables = sum(map(_is_variable, rest))
    return variables > 0 and wildcards + variables >= _MANY_VARIABLES


def _ending(rest: tuple[str, ...]) -> str:
    """The last level, which often names the kind of message."""
    return "+" if _is_variable(rest[-1]) else rest[-1]
