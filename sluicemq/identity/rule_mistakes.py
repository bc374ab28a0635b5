"""Recognizes well-formed rules that do not match what their author meant.

Another broker's placeholder is rejected. Any other doubt is a warning, because a topic may contain those characters.
"""

import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER, split_rule
from sluicemq.identity.patterns import FOREIGN_PLACEHOLDER, has_inner_anchor, placeholder_hint

_MQTT_WILDCARD = re.compile(r"(?:^|/)(?:#$|\+(?:/|$))")
# The wildcards of a glob, a regular expression or NATS.
_FOREIGN_WILDCARD = re.compile(r"\*|\[\^|\.\+|\\[dwS.]|\A\^|\$\Z|/>\Z")
_FILTER_LIST = re.compile(r"[,;|]|/.*\s.*/")
# Its group is a separator outside classes, counts and escapes.
_PATTERN_LIST = re.compile(r"\[[^\]]*\]|\{[^}]*\}|\\.|([,;])")
_KEYWORD = re.compile(r"!|(?:topic|pattern|deny|read|write|readwrite)[\s:]", re.IGNORECASE)
_QUOTES = tuple("\"'`\u2018\u2019\u201c\u201d")


class Advice(NamedTuple):
    """The remedies that depend on the format in which a rule was written."""

    for_list: str = "give each filter separately (in a CSV cell, with ;)"
    deny: str = DENY
    for_placeholder: Callable[[str], str] = placeholder_hint


_OWN_FORMAT = Advice()


class Verbatim(str):
    """A rule whose placeholder-like text is literal: it is already stored, or its source says so.

    It gets a warning instead of an error, so that it never prevents another change to its credentials.
    """

    __slots__ = ()


def check_placeholders(rule: str) -> None:
    """Raise `InvalidError` if a rule that is not `Verbatim` has another broker's placeholder."""
    if not isinstance(rule, Verbatim) and (mistake := _foreign_placeholder(split_rule(rule)[1])):
        raise InvalidError(mistake)


def rule_warnings(rule: str, advice: Advice = _OWN_FORMAT) -> Iterator[str]:
    """One line for each likely mistake in a rule."""
    marker, text = split_rule(rule)
    if mistake := _foreign_placeholder(text, advice):
        yield mistake
    yield from _filter_warnings(marker, text, advice) if marker else _pattern_warnings(text)


def wildcard_hint(pattern: str) -> str:
    """How to write an RE2 pattern that has MQTT wildcards."""
    translated = "/".join({"+": "[^/]*", "#": ".*"}.get(level, level) for level in pattern.split("/"))
    return (
        f"the pattern {pattern!r} is read as RE2, where + and # are not MQTT wildcards: write {translated!r}, "
        f"or {FILTER + pattern!r} for an MQTT filter"
    )


def _foreign_placeholder(text: str, advice: Advice = _OWN_FORMAT) -> str | None:
    found = FOREIGN_PLACEHOLDER.search(text)
    return found and f"{found[0]} in {text!r} is not a placeholder: {advice.for_placeholder(found[0])}"


def _filter_warnings(marker: str, filter: str, advice: Advice) -> Iterator[str]:
    if filter != filter.strip() or not filter.isprintable():
        yield f"{filter!r} has a surrounding space or an invisible character, which a topic must have too: retype it"
    elif filter.startswith(_QUOTES) and filter.endswith(_QUOTES):
        yield f"{filter!r} matches only topics with these quotes: remove them"
    elif _KEYWORD.match(filter):
        yield f"{filter!r} starts with a keyword that is read as part of the topic: remove it ({advice.deny} denies)"
    elif _FOREIGN_WILDCARD.search(filter):
        yield f"{filter!r} is read as an MQTT filter, whose only wildcards are + and #: the rest must match literally"
    elif _FILTER_LIST.search(filter):
        yield f"{filter!r} is read as one filter: if it is a list, {advice.for_list}"
    elif marker == DENY and filter.endswith("/"):
        yield f"{filter!r} denies only the topic that ends in /: write {filter + '#'!r} for those below it"
    elif filter.upper().startswith("$SYS") and not filter.startswith("$SYS"):
        yield f"{filter!r} matches no system topic: write $SYS in capitals"


def _pattern_warnings(pattern: str) -> Iterator[str]:
    if _MQTT_WILDCARD.search(pattern):
        yield wildcard_hint(pattern)
    elif has_inner_anchor(pattern):
        yield f"in the pattern {pattern!r}, $ means the end of the topic, so nothing can follow it: write \\$"
    elif "/" in pattern and any(_PATTERN_LIST.findall(pattern)):
        yield f"{pattern!r} is read as one pattern: if it is a list, give each pattern separately"
