"""Name search by substring or wildcard pattern."""

import fnmatch
import re
from collections.abc import Callable

Matcher = Callable[[str], bool]


def matcher(search: str) -> Matcher:
    """Return a case-insensitive predicate for names.

    Args:
        search: A substring, or a pattern for the whole name if it contains `*` (any text) or `?` (one character).
    """
    needle = search.casefold()
    if not is_pattern(search):
        return lambda name: needle in name.casefold()
    pattern = re.compile(fnmatch.translate(needle.replace("[", "[[]")))  # only * and ? are special
    return lambda name: pattern.match(name.casefold()) is not None


def is_pattern(search: str) -> bool:
    """Whether `search` contains a wildcard."""
    return "*" in search or "?" in search
