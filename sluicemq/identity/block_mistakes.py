"""Recognizes block values that cannot match, or do not match what their author meant."""

import re

from sluicemq.identity.addresses import is_address
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.patterns import Kind, has_inner_anchor, parts

_GROUP_SYNTAX = re.compile(r"\(\?(?:P?<\w+>|[a-zA-Z-]*[:)])|\{\d+(?:,\d*)?\}")
_IGNORES_CASE = re.compile(r"\(\?[a-zA-Z]*i")
_ADDRESS_SYNTAX = frozenset("0123456789abcdef.:()|?*+^$")
_WILDCARD = re.compile(r"[*?]|\.\+|\[[^[]+\]|\\[dw]|\A\^|\$\Z|(?:\A|/)[#+]\Z")
_GLOB = re.compile(r"[^.\])*\\](?<!\\.)\*\Z")
_LIST = re.compile(r"[,;|\t]")
_COMMENT = re.compile(r"#|//|\S+\s+#")
_QUOTED = re.compile(r"""["'`\u2018\u201c].*["'`\u2019\u201d]""")


def check_block_pattern(pattern: str, *, is_for_address: bool) -> None:
    """Raise `InvalidError` if a valid RE2 pattern requires something that no client has."""
    if has_inner_anchor(pattern):
        raise InvalidError(
            f"in the pattern {pattern!r}, $ means the end, so nothing can follow it: write \\$"
        )
    if not is_for_address:
        return
    # An interface name may follow the % of a link-local address.
    plain = _GROUP_SYNTAX.sub("", pattern).partition("%")[0]
    literals = {
        text[-1]
        for kind, text in parts(plain.lower() if _IGNORES_CASE.search(pattern) else plain)
        if kind is Kind.OTHER or text == r"\/"
    }
    if literals - _ADDRESS_SYNTAX or re.match(r"\^?::ffff:", pattern):
        raise InvalidError(
            f"the pattern {pattern!r} cannot match an address, which has the form 192.0.2.7 or 2001:db8::7: "
            "block a range such as 192.0.2.0/24 instead, not as a pattern"
        )


def name_warning(name: str) -> str | None:
    """Why a client id or user name is probably not one."""
    if is_address(name):
        return "looks like an address: to block that, block by address"
    if name != name.strip() or not name.isprintable():
        return (
            "has a surrounding space or an invisible character, which the client's must have too: retype it"
        )
    if _WILDCARD.search(name):
        return "must match literally: for wildcards, block an RE2 pattern such as sensor-.*"
    if _COMMENT.match(name) or _QUOTED.fullmatch(name):
        return "must match literally: remove any comment or quotes"
    if _LIST.search(name):
        return "is read as one name: if it is a list, block each name separately"
    return None


def pattern_warning(pattern: str) -> str | None:
    """Why a pattern probably matches less than it should."""
    if _GLOB.search(pattern):
        return f"repeats only the character before the *: write {pattern[:-1] + '.*'!r} for any ending"
    if pattern != pattern.strip() or not pattern.isprintable():
        return (
            "has a surrounding space or an invisible character, which the client's must have too: retype it"
        )
    if _QUOTED.fullmatch(pattern) or re.fullmatch("/.+/", pattern):
        return "must match its first and last character too: remove them if they are delimiters"
    return None
