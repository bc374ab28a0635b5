"""Parses the client type, rules, expiry and mount point from JWT claims or an HTTP service's response.

The source is trusted but may be misconfigured, so every value is validated. Callers prefix errors with the source.
"""

from collections.abc import Mapping
from typing import Any

from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY
from sluicemq.identity.mount_points import typed_mount_point
from sluicemq.identity.rule_mistakes import Verbatim
from sluicemq.identity.rules import check_rules

LATEST = 253_402_300_799.0
"""The end of year 9999 in epoch seconds: effectively never, but still representable as a date."""


def stated_client_type(document: Mapping[str, Any], name: str) -> ClientType:
    """The client type in field `name`, DEVICE by default; raises InvalidError for any other value."""
    value = document.get(name, ClientType.DEVICE)
    if value not in list(ClientType):
        raise InvalidError(f"{name!r} is neither DEVICE nor APPLICATION")
    return ClientType(value)


def stated_rules(document: Mapping[str, Any], publish: str, subscribe: str, default: Rules) -> Rules:
    """The rules in the fields `publish` and `subscribe`, each falling back to `default`.

    Raises:
        InvalidError: A field is not a list of valid patterns.
    """
    rules = Rules(
        _patterns(document, publish, default.publish),
        _patterns(document, subscribe, default.subscribe),
    )
    check_rules(rules)
    return rules


def _patterns(
    document: Mapping[str, Any], name: str, default: tuple[str, ...] | None
) -> tuple[str, ...] | None:
    value = document.get(name)
    if value is None:
        return default and tuple(map(Verbatim, default))  # checked with the settings
    if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
        raise InvalidError(f"{name!r} is not a list of patterns")
    # A misspelled allow rule grants less, so it need not reject the client. A misspelled deny rule grants more.
    return tuple(rule if rule.startswith(DENY) else Verbatim(rule) for rule in value)


def stated_end(document: Mapping[str, Any], name: str) -> float | None:
    """The expiry in field `name`, in epoch seconds and capped at `LATEST`; None if absent.

    Raises:
        InvalidError: The field is not a timestamp.
    """
    value = document.get(name)
    if value is None:
        return None
    # Compare before converting: JSON integers can overflow a float, and Python's parser accepts NaN.
    if isinstance(value, bool) or not isinstance(value, int | float) or not value >= 0:
        raise InvalidError(f"{name!r} is not a Unix timestamp in seconds")
    return float(value) if value < LATEST else LATEST


def stated_subject(document: Mapping[str, Any], name: str) -> str:
    """The client's lasting name in field `name`; empty if absent.

    Raises:
        InvalidError: It is not a line of text.
    """
    value = document.get(name)
    if value is None:
        return ""
    if not isinstance(value, str) or not value.isprintable():
        raise InvalidError(f"{name!r} is not a line of text")
    return value


def stated_mount_point(document: Mapping[str, Any], name: str) -> str:
    """The mount point in field `name`; empty if absent. Raises `InvalidError`, also for an empty text."""
    value = document.get(name)
    if value is None:
        return ""
    if not isinstance(value, str) or not value:
        raise InvalidError(f"{name!r} is not the name of a mount point")
    return typed_mount_point(value)


def stated_all_tenants(document: Mapping[str, Any], name: str, mount_point: str) -> bool:
    """Whether field `name` is true. Raises `InvalidError` if it is no boolean, or contradicts the mount point."""
    value = document.get(name)
    if not isinstance(value, bool | None):
        raise InvalidError(f"{name!r} is neither true nor false")
    if value and mount_point:
        raise InvalidError(f"{name!r} is true beside a mount point")
    return bool(value)


def tried_mount_point(document: Mapping[str, Any], name: str) -> str:
    """For a `Failure`: the mount point in field `name`; empty if there is no valid one."""
    try:
        return stated_mount_point(document, name)
    except InvalidError:
        return ""
