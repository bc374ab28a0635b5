"""The limits that credentials can carry."""

import re
from dataclasses import dataclass

from sluicemq.configuration.rates import parse_windows
from sluicemq.identity.errors import InvalidError

MAX_COUNT = 999_999_999
_MAX_RATE_LENGTH = 100  # every publish is checked against each window


@dataclass(frozen=True, slots=True)
class Limits:
    """Where a field is None, only the gateway's own settings apply."""

    connections: int | None = None
    """Client ids that are connected with these credentials, on each node."""
    publish_rate: str | None = None
    """`count:seconds,count:seconds` for each client id, instead of the gateway's rate per client."""
    subscriptions: int | None = None
    """The subscriptions of each client, instead of the gateway's quota."""

    def described(self) -> list[str]:
        """A phrase for each limit that is set."""
        return [f"{label} {value}" for name, label in LABELS.items() if (value := getattr(self, name))]


NO_LIMITS = Limits()
LABELS = {"connections": "connections", "publish_rate": "publish rate", "subscriptions": "subscriptions"}
"""The fields of `Limits`, as messages name them."""


def check_limits(limits: Limits) -> None:
    """Raise `InvalidError` for an invalid limit. It is not quoted, because a cell may hold a misplaced password."""
    for name, count in (("connections", limits.connections), ("subscriptions", limits.subscriptions)):
        if count is not None and not 1 <= count <= MAX_COUNT:
            raise _invalid_count(name)
    if limits.publish_rate is not None and not _is_rate(limits.publish_rate):
        raise InvalidError("the publish rate is invalid: write count:seconds, such as 10:1 or 10:1,300:60")


def with_typed_limits(
    limits: Limits, connections: str | None, publish_rate: str | None, subscriptions: str | None
) -> Limits:
    """Apply options or cells. None keeps a limit; an empty text or `none` removes it.

    Raises:
        InvalidError: A count is not a number.
    """
    return Limits(
        limits.connections if connections is None else typed_count(connections, "connections"),
        limits.publish_rate if publish_rate is None else typed_value(publish_rate),
        limits.subscriptions if subscriptions is None else typed_count(subscriptions, "subscriptions"),
    )


def _is_rate(text: str) -> bool:
    try:
        return len(text) <= _MAX_RATE_LENGTH and text.isprintable() and bool(parse_windows(text))
    except ValueError:
        return False


def typed_value(text: str) -> str | None:
    """A limit as a user has written it; None for an empty text or `none`."""
    return None if text.strip().lower() in ("", "none") else text.strip()


def typed_count(text: str, name: str) -> int | None:
    """The same for a number. Raises `InvalidError`, which names the limit."""
    try:
        # pandas writes 2.0 in a column with empty cells. 2.000 may mean two thousand.
        return None if typed_value(text) is None else int(re.sub(r"[.,]00?$", "", text.strip()))
    except ValueError:
        raise _invalid_count(name) from None


def _invalid_count(name: str) -> InvalidError:
    return InvalidError(f"the limit on {name} is invalid: give a whole number from 1 to {MAX_COUNT}, or none")
