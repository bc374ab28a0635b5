"""Finds the mistake in a filter that nearly matches a topic; pure."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from sluicemq.formats.topics import matches


class NearMiss(NamedTuple):
    """A filter that does not match, and why."""

    filter: str
    mistake: str
    """`case`, `slash`, `space`, `dollar` or `level`."""
    detail: str
    """Continues a sentence that begins with the filter."""


def nearest_miss(filters: Iterable[str], topic: str) -> NearMiss | None:
    """Among filters that do not match, the one with the smallest mistake."""
    filters = list(filters)
    for mistake, normalize, detail in _SPELLINGS:
        for filter in filters:
            if matches(normalize(filter), normalize(topic)):
                return NearMiss(filter, mistake, detail)
    for filter in filters:
        if topic.startswith("$") and filter[0] in "+#" and matches(filter, topic[1:]):
            return NearMiss(
                filter, "dollar", "begins with a wildcard, which never matches a topic that begins with $"
            )
        if difference := _level_difference(filter.split("/"), topic.split("/")):
            return NearMiss(filter, "level", difference)
    return None


def _without_empty_levels(name: str) -> str:
    return "/".join(level for level in name.split("/") if level)


def _without_spaces(name: str) -> str:
    return "".join(name.split())


_SPELLINGS: tuple[tuple[str, Callable[[str], str], str], ...] = (
    ("case", str.casefold, "differs from the topic in upper and lower case"),
    (
        "slash",
        _without_empty_levels,
        "differs from the topic by a slash, which counts even at the start or the end",
    ),
    ("space", _without_spaces, "differs from the topic by a space"),
)


def _level_difference(filter: Sequence[str], topic: Sequence[str]) -> str | None:
    """How they differ, if one level more, one less or one other level would make them match."""
    if filter[-1] != "#":
        return _edit(filter, topic)
    stem = filter[:-1]
    edits = (_edit(stem, topic[:depth]) for depth in (len(stem), len(stem) + 1, len(stem) - 1))
    return next((edit for edit in edits if edit), None)


def _edit(filter: Sequence[str], topic: Sequence[str]) -> str | None:
    if not set(filter) & set(topic):  # nothing suggests that the filter was meant for this topic
        return None
    head = _matching_levels(filter, topic)
    tail = _matching_levels(filter[head:][::-1], topic[head:][::-1])
    match len(filter) - head - tail, len(topic) - head - tail:
        case 1, 1:
            return f"has the level {filter[head]!r} where the topic has {topic[head]!r}"
        case 1, 0:
            return f"has a level that the topic lacks: {filter[head]!r}"
        case 0, 1:
            return f"lacks the topic's level {topic[head]!r} (+ matches one level, and # all that follow)"
    return None


def _matching_levels(filter: Sequence[str], topic: Sequence[str]) -> int:
    """How many match, from the start."""
    count = 0
    for wanted, level in zip(filter, topic, strict=False):
        if wanted not in ("+", level):
            break
        count += 1
    return count
