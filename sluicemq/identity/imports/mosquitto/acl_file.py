"""Translates a Mosquitto ACL file into filter rules.

Mosquitto takes the first match among a user's `topic deny` lines, the user's other `topic` lines, the `pattern deny`
lines and the other `pattern` lines. In SluiceMQ a deny rule always wins, so `pattern deny` needs care.
Mosquitto accepts every subscription and checks each message, as the rule `WITHHOLD` does.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from sluicemq.formats.topics import covers, overlaps
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import ANONYMOUS
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER, PLACEHOLDER, WITHHOLD, check_filter, split_rule
from sluicemq.identity.imports.csv_rows import Lines
from sluicemq.identity.imports.disk_collections import DiskDict, DiskList
from sluicemq.identity.imports.mosquitto.lines import read_lines
from sluicemq.identity.patterns import CLIENT_ID, USERNAME
from sluicemq.identity.rule_mistakes import Advice, Verbatim, rule_warnings
from sluicemq.identity.rules import MAX_PATTERNS

_ACCESS = ("read", "write", "readwrite", "deny")
_PLACEHOLDERS = {"%c": CLIENT_ID, "%u": USERNAME}
_ADVICE = Advice(
    "give each filter its own line", "`topic deny`", lambda _: "write %u or %c in a `pattern` line"
)


class _Entry(NamedTuple):
    line: int
    access: str
    rule: str

    def reach(self, username: str | None) -> str:
        """A filter for all topics that the entry can match for this user, with any client id.

        An extra first level separates `$` topics from others, because `+` in place of `$d-%c` would exclude them.
        """
        levels = split_rule(self.rule)[1].split("/")
        is_system = levels[0].startswith("$") and not PLACEHOLDER.match(levels[0])
        namespace = "system/" if is_system else "ordinary/"
        return namespace + "/".join(
            "+" if CLIENT_ID in level else level.replace(USERNAME, username or "") for level in levels
        )


@dataclass
class _Section:
    line: int
    entries: list[_Entry] = field(default_factory=list)


class AclFile:
    """A parsed ACL file."""

    def __init__(self, text: Lines) -> None:
        """Raises `InvalidError` with the numbers of lines that are malformed or cannot be expressed."""
        self._user = ""  # the empty name stands for anonymous clients
        self._current = _Section(1)
        self._sections: DiskDict[_Section] = DiskDict()
        self._patterns: list[_Entry] = []
        self.warnings: DiskList[str] = DiskList()
        """Likely mistakes, each with its line."""
        read_lines(text, "ACL file", self._read_line)
        self._sections[self._user] = self._current

    @property
    def anonymous_line(self) -> int:
        """The first line that concerns anonymous clients."""
        return min((entry.line for entry in self._sections[""].entries + self._patterns), default=1)

    def users(self) -> Iterator[tuple[str, int]]:
        """Each user, with the number of its first line."""
        return ((name, section.line) for name, section in self._sections.items() if name)

    def rules(self, username: str | None) -> Rules:
        """The rules of a user, or with None of anonymous clients. One without a section gets the `pattern` lines only.

        Raises:
            InvalidError: A line cannot be expressed for this user.
        """
        return Rules(self._rules(username, "write"), (*self._rules(username, "read"), WITHHOLD))

    def _rules(self, username: str | None, access: str) -> tuple[str, ...]:
        topics = self._sections.get(username or "", _Section(0)).entries
        patterns = [entry for entry in self._patterns if username is not None or USERNAME not in entry.rule]
        own = [entry for entry in topics if entry.access in (access, "readwrite")]
        shared = [entry for entry in patterns if entry.access in (access, "readwrite")]
        denied = [entry for entry in topics if entry.access == "deny"] + [
            entry for entry in patterns if entry.access == "deny" and _applies(entry, username, own, shared)
        ]
        lines = {entry.rule: entry.line for entry in own + shared + denied}
        if len(lines) > MAX_PATTERNS:
            raise InvalidError(
                f"ACL file line {sorted(lines.values())[MAX_PATTERNS]} gives {username or ANONYMOUS!r} more than "
                f"{MAX_PATTERNS} {access} rules: combine some with wildcards"
            )
        return tuple(lines)

    def _read_line(self, number: int, line: str) -> None:
        keyword, *rest = line.split(maxsplit=1)
        match keyword.lower(), rest:
            case "user", [name]:
                self._sections[self._user] = self._current
                self._user = name
                self._current = self._sections.get(name, _Section(number))
            case "pattern", [text]:
                self._patterns.append(self._checked_entry(number, text, is_pattern=True))
            case "topic", [text]:
                self._current.entries.append(self._checked_entry(number, text, is_pattern=False))
            case _:
                raise InvalidError(
                    "expected `user NAME`, `topic [ACCESS] FILTER` or `pattern [ACCESS] FILTER`"
                )

    def _checked_entry(self, number: int, text: str, *, is_pattern: bool) -> _Entry:
        entry = _entry(number, text, is_pattern=is_pattern)
        self.warnings += (
            f"ACL file line {number}: {warning}" for warning in rule_warnings(entry.rule, _ADVICE)
        )
        return entry


def _entry(number: int, text: str, *, is_pattern: bool) -> _Entry:
    *words, filter = text.split(maxsplit=1)
    access = words[0].lower() if words else "readwrite"
    if access not in _ACCESS:
        raise InvalidError(f"unknown access type: write one of {', '.join(_ACCESS)} before the filter")
    if PLACEHOLDER.search(filter):
        raise InvalidError("a literal ${...} would be read as a placeholder: replace that level with +")
    if is_pattern:
        filter = re.sub("%[cu]", lambda found: _PLACEHOLDERS[found[0]], filter)
    check_filter(filter)
    # In a `topic` line, Mosquitto too reads %u literally.
    return _Entry(number, access, Verbatim((DENY if access == "deny" else FILTER) + filter))


def _applies(deny: _Entry, username: str | None, own: list[_Entry], shared: list[_Entry]) -> bool:
    """Whether a `pattern deny` line denies the user anything that would otherwise be allowed."""
    denied = deny.reach(username)
    if any(covers(entry.reach(username), denied) for entry in own):
        return False
    if not any(overlaps(entry.reach(username), denied) for entry in shared):
        return False
    for entry in own:
        if overlaps(entry.reach(username), denied):
            raise InvalidError(
                f"ACL file line {entry.line} makes an exception to the `pattern deny` in line {deny.line}, but "
                "deny rules have no exceptions: use `topic deny` lines for each user instead"
            )
    return True
