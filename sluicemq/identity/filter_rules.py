"""Access rules written as MQTT topic filters.

They share a list with RE2 patterns and start with a marker that is invalid RE2, so the two cannot be confused.
"""

import re

from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import (
    DELAYED_PREFIX,
    EXCLUSIVE_PREFIX,
    QUEUE_PREFIX,
    SHARE_PREFIX,
    stays_within_level,
    validate_filter,
)
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.patterns import CLIENT_ID, MAX_PATTERN, USERNAME, placeholder_hint

FILTER = "(?filter)"
"""Marks a filter whose topics are allowed."""
DENY = "(?deny)"
"""Marks a filter whose topics are denied, whatever other rules allow."""
WITHHOLD = "(?withhold)"
"""A whole subscribe rule: any subscription is accepted, and the other rules decide for each message."""
PLACEHOLDER = re.compile(r"\$\{[^}]*\}")


def split_rule(rule: str) -> tuple[str, str]:
    """A rule's marker (empty for an RE2 pattern) and the text after it."""
    marker = next((marker for marker in (FILTER, DENY) if rule.startswith(marker)), "")
    return marker, rule.removeprefix(marker)


def check_filter(filter: str) -> None:
    """Validate the filter of a rule.

    Raises:
        InvalidError: It is malformed, too long, or could never match.
    """
    if len(filter) > MAX_PATTERN:
        raise InvalidError(f"a filter has {len(filter)} characters: shorten it to {MAX_PATTERN}")
    if filter.startswith((SHARE_PREFIX, QUEUE_PREFIX, EXCLUSIVE_PREFIX, DELAYED_PREFIX)):
        raise InvalidError(f"rules apply to the topic after the prefix of {filter!r}: remove the prefix")
    if split_rule(filter)[0]:
        raise InvalidError(f"{filter!r} is a marked rule, not a plain filter: give it as a pattern")
    for name in PLACEHOLDER.findall(filter):
        if name not in (CLIENT_ID, USERNAME):
            raise InvalidError(
                f"the filter {filter!r} has the unknown placeholder {name}: {placeholder_hint(name)}"
            )
    try:
        filter.encode()
        validate_filter(filter)
    except UnicodeEncodeError:
        raise InvalidError(f"the filter {filter!r} is not valid UTF-8: retype it") from None
    except TopicError as error:
        hint = "; if it is a list, give each filter separately" if re.search("[,;]", filter) else ""
        raise InvalidError(f"{error}{hint}") from None


def fill_filter(filter: str, client_id: str, username: str | None) -> str | None:
    """Substitute a client's names; None if a required name is missing or is not a single topic level."""
    values = {CLIENT_ID: client_id, USERNAME: username or ""}
    if not all(stays_within_level(values[name]) for name in PLACEHOLDER.findall(filter)):
        return None
    return PLACEHOLDER.sub(lambda found: values[found[0]], filter)
