r"""Decides whether a pattern allows every topic that a wildcard filter matches.

Matching the filter's text is unsafe: `sensors/[^/]+` matches the text `sensors/#`, which covers a whole subtree. So
each wildcard is replaced by a marker character, and the pattern is rewritten so that only equally broad tokens match
it: `.*`, `.+`, `[^/]*` and `[^/]+` for `+`, and only the first two for `#`. A literal wildcard in the pattern (`\+`,
`#`) allows that wildcard explicitly. No other token matches a marker.
"""

from functools import lru_cache

from sluicemq.identity.patterns import PATTERN_CACHE_SIZE, Kind, matches, parts

# Unicode noncharacters: valid UTF-8, but never assigned. A wildcard filter that contains one is denied.
_LEVEL, _TAIL = "\U0010fffe", "\U0010ffff"
_NEITHER = f"[^{_LEVEL}{_TAIL}]"
_NOTHING = r"[^\x00-\x{10FFFF}]"
_NAMED = {r"\+": _LEVEL, "[+]": _LEVEL, "#": _TAIL, r"\#": _TAIL, "[#]": _TAIL}
_COMPLEMENTS = {
    r"\S": rf"[^\s{_LEVEL}{_TAIL}]",
    r"\D": rf"[^\d{_LEVEL}{_TAIL}]",
    r"\W": rf"[^\w{_LEVEL}{_TAIL}]",
}
# \b and \B depend on the adjacent character, which a wildcard leaves open; \C matches one byte, so a sequence of
# them could match a marker.
_NEVER = (r"\b", r"\B", r"\C")


def allows(filled: str, filter: str) -> bool:
    """Whether a substituted pattern allows a filter, given without `$share/<group>/` or similar prefixes.

    The pattern need not cover the parent `a` of `a/#` or the empty level that `+` matches, since few patterns do.
    """
    if "+" not in filter and "#" not in filter:
        return matches(filled, filter)
    if _LEVEL in filter or _TAIL in filter:
        return False
    return matches(_rewritten(filled), filter.replace("+", _LEVEL).replace("#", _TAIL))


@lru_cache(maxsize=PATTERN_CACHE_SIZE)
def _rewritten(filled: str) -> str:
    return "".join(_piece(kind, text) for kind, text in parts(filled))


def _piece(kind: Kind, text: str) -> str:
    if kind is Kind.ANY:
        return text  # matches both markers, as it matches any levels
    if kind is Kind.LEVEL:
        return text.replace("/", f"/{_TAIL}")  # matches a single level only
    if kind is Kind.QUOTED:
        return text.replace("+", _LEVEL).replace("#", _TAIL)
    if text in _NAMED:
        return _NAMED[text]
    if text == ".":
        return _NEITHER
    if text in _NEVER:
        return _NOTHING
    if kind in (Kind.CLASS, Kind.ESCAPE) and (matches(text, _LEVEL) or matches(text, _TAIL)):
        return _without_marks(text)
    return text


def _without_marks(text: str) -> str:
    """Exclude the markers from a character class; if that is not straightforward, match nothing."""
    if text.startswith("[^"):
        rest = text[2:]
        # A leading ] or - is literal, and needs escaping once it is no longer first.
        return f"[^{_LEVEL}{_TAIL}{chr(92) if rest[0] in ']-' else ''}{rest}"
    return _COMPLEMENTS.get(text, _NOTHING)
