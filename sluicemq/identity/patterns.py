"""Rule patterns: RE2, which always matches in linear time, with client placeholders.

A pattern must match the whole string, and `.` matches any character. `${clientid}` and `${username}` are replaced by
the client's values, escaped so that they match literally.
"""

import re
from collections.abc import Callable, Iterator
from enum import StrEnum
from functools import lru_cache

import re2

from sluicemq.formats.topics import stays_within_level
from sluicemq.identity.errors import InvalidError

MAX_PATTERN = 1_000
"""Maximum length in characters; a longer pattern is probably a mistake."""
CLIENT_ID, USERNAME = "${clientid}", "${username}"
PATTERN_CACHE_SIZE = 2_048
"""Compiled patterns cached per process, about 10 KiB each."""
FOREIGN_PLACEHOLDER = re.compile(
    r"""%u(?![0-9a-fA-F]{4}) | %c(?![0-9a-fA-F])   # Mosquitto's, unless it is percent-encoding such as %c3
      | (?i:(?<!\$)%?\{(?:user_?name|client_?id|cn)\} | \$(?:user_?name|client_?id)\b)""",
    re.VERBOSE,
)
"""How other brokers, or people from memory, write placeholders. In a rule it would be literal text."""

_MAX_MEMORY = 1 << 20  # per compiled pattern, including RE2's state cache
# Replaces placeholders during validation.
_SAMPLE = "x"


class Kind(StrEnum):
    """The token types that substitution and wildcard checks distinguish."""

    QUOTED = "quoted"
    ESCAPE = "escape"
    ANY = "any"
    LEVEL = "level"
    CLASS = "class"
    PLACEHOLDER = "placeholder"
    OTHER = "other"


_PARTS = re.compile(
    r"""(?P<quoted>\\Q.*?(?:\\E|\Z))
      | (?P<escape>\\(?:[pP](?:\{[^}]*\}|.)|x(?:\{[^}]*\}|..)|[0-7]{1,3}|.)?)
      | (?P<any>\.[*+])
      | (?P<level>\[\^/\][*+])
      | (?P<class>\[\^?\]?(?:\\.|\[:\^?\w+:\]|[^\]\\])*\])
      | (?P<placeholder>\$\{[^}]*\})
      | (?P<other>.)""",
    re.VERBOSE | re.DOTALL,
)

# Without the s flag, `.*` would not match everything, which sluicemq.identity.wildcards relies on.
_STOPS_AT_LINES = re.compile(r"\(\?[a-zA-Z]*-[a-zA-Z]*s")


def check_pattern(pattern: str, *, placeholders: bool = True) -> None:
    """Validate a pattern before storing it.

    Raises:
        InvalidError: It is invalid RE2, is too long, or has an unknown or misplaced placeholder.
    """
    if not pattern:
        raise InvalidError(
            "a pattern is empty: write .* to match everything, or leave it out to match nothing"
        )
    if len(pattern) > MAX_PATTERN:
        raise InvalidError(f"a pattern has {len(pattern)} characters, {MAX_PATTERN} are allowed: split it")
    if _STOPS_AT_LINES.search(pattern):
        raise InvalidError(
            f"the pattern {pattern!r} unsets the flag s, but . must match newlines: keep it set"
        )
    for kind, text in parts(pattern):
        if kind in (Kind.QUOTED, Kind.CLASS) and (CLIENT_ID in text or USERNAME in text):
            raise InvalidError(f"the pattern {pattern!r} has a placeholder within {text!r}: move it outside")
        if kind is not Kind.PLACEHOLDER:
            continue
        if not placeholders:
            raise InvalidError(
                f"the pattern {pattern!r} contains {text}, but placeholders are not supported here: remove it"
            )
        if text not in (CLIENT_ID, USERNAME):
            raise InvalidError(
                f"the pattern {pattern!r} contains the unknown placeholder {text}: {placeholder_hint(text)}"
            )
    try:
        _compile(_filled(pattern, lambda _: _SAMPLE))
    except (re2.error, UnicodeEncodeError) as error:
        raise InvalidError(f"the pattern {pattern!r} is invalid: {_text(error)}") from None


def placeholder_hint(unknown: str) -> str:
    """The remedy for an unknown placeholder."""
    name = re.sub("[^a-z]", "", unknown.lower())
    known = f"the only placeholders are {CLIENT_ID} and {USERNAME}"
    if name in ("cn", "commonname", "certcommonname"):
        return f"write {USERNAME}, which is the common name of a client with a certificate ({known})"
    if name in ("u", "user", "username"):
        return f"write {USERNAME} ({known})"
    if name in ("c", "client", "clientid"):
        return f"write {CLIENT_ID} ({known})"
    return known


def has_inner_anchor(pattern: str) -> bool:
    """Whether a letter or digit must follow an unescaped `$`, as in `$SYS/.*`, which cannot match."""
    outline = "".join(text if kind is Kind.OTHER else "." for kind, text in parts(pattern))
    return re.search(r"\$\w(?![*?{])", outline) is not None


def placeholders_of(pattern: str) -> set[str]:
    """Which placeholders a pattern has."""
    return {text for kind, text in parts(pattern) if kind is Kind.PLACEHOLDER}


def fill(pattern: str, client_id: str, username: str | None) -> str | None:
    """Substitute a client's names into a validated pattern, for `matches`.

    Returns None, meaning no match, if a required name is missing or fails `stays_within_level`.
    """
    values = {CLIENT_ID: client_id, USERNAME: username}
    used = {name: values.get(name) for name in placeholders_of(pattern)}
    if not all(value is not None and stays_within_level(value) for value in used.values()):
        return None
    return _filled(pattern, lambda name: used[name] or "")


def matches(filled: str, text: str) -> bool:
    """Whether a pattern, with any placeholders substituted, matches the whole string.

    False if the pattern does not compile (a long name can exceed RE2's memory limit) or the text is not valid UTF-8.
    """
    compiled = _compiled(filled)
    try:
        # With bytes, the RE2 binding skips computing character offsets.
        return compiled is not None and compiled.fullmatch(text.encode()) is not None
    except UnicodeEncodeError:
        return False


def parts(pattern: str) -> Iterator[tuple[Kind, str]]:
    """Split a pattern into tokens, losslessly."""
    for found in _PARTS.finditer(pattern):
        yield Kind(found.lastgroup or Kind.OTHER), found.group()


@lru_cache(maxsize=PATTERN_CACHE_SIZE)
def _compiled(filled: str) -> re2._Regexp[str] | None:
    """Compile a pattern, or return None. Failures are cached too, since they can be slow."""
    try:
        return _compile(filled)
    except re2.error, UnicodeEncodeError:
        return None


def _compile(filled: str) -> re2._Regexp[str]:
    options = re2.Options()
    options.log_errors = False  # otherwise RE2 writes to stderr
    options.dot_nl = True  # topics may contain newlines, and `.*` must match them all
    options.max_mem = _MAX_MEMORY
    return re2.compile(filled, options)


def _filled(pattern: str, value: Callable[[str], str]) -> str:
    # The group makes a following quantifier apply to the whole name; -i stops a case-insensitive pattern from
    # matching another client's name.
    return "".join(
        f"(?-i:{re2.escape(value(text))})" if kind is Kind.PLACEHOLDER else text
        for kind, text in parts(pattern)
    )


def _text(error: Exception) -> str:
    message = error.args[0] if error.args else error
    return message.decode(errors="replace") if isinstance(message, bytes) else str(message)
