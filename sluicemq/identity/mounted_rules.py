"""Carries rules across a change of mount point.

Rules apply to a client's own names. Without a mount point, `(?deny)north/keys/#` protects the cluster's
`north/keys/gate`. Under the mount point `north`, the client calls that topic `keys/gate`, so the same text
protects nothing. Only the rule's author knows which was meant, so such a change needs a `RulesOnMove`.

From one tenant to another, rules mean the same: the client's own names do not change.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from enum import StrEnum

from sluicemq.formats.mount_points import TENANT_TOPIC_PREFIX, MountPoint
from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import Credentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER, PLACEHOLDER, WITHHOLD, split_rule
from sluicemq.identity.patterns import CLIENT_ID, USERNAME
from sluicemq.identity.rule_mistakes import Verbatim
from sluicemq.identity.rules import EVERYTHING, Action, patterns_of

_SAME_EVERYWHERE = (EVERYTHING, f"{FILTER}#", f"{DENY}#", WITHHOLD)
_LITERAL_START = re.compile(r"\^?((?:[\w/ -](?![*?{]))*)")


class RulesOnMove(StrEnum):
    """What becomes of stored rules when credentials get a mount point, or lose theirs."""

    TRANSLATE = "translate"
    """They go on naming the same topics of the cluster."""
    KEEP = "keep"
    """Their text stays, and names other topics."""


def with_moved_rules(before: Credentials, after: Credentials, choice: RulesOnMove | None) -> Credentials:
    """`after`, with its rules as chosen.

    Raises:
        InvalidError: A rule of both would change its meaning and there is no choice, or it cannot be translated.
    """
    if choice is None:
        check_moved_rules(before, after)
    if choice is not RulesOnMove.TRANSLATE or bool(before.mount_point) == bool(after.mount_point):
        return after
    if after.mount_point:
        return with_rules_under(after)
    return replace(after, rules=_each_list(after.rules, lambda rules: _outside(rules, before.mount_point)))


def check_moved_rules(before: Credentials, after: Credentials) -> None:
    """Raise `InvalidError` if a rule that both have would change its meaning."""
    if bool(before.mount_point) == bool(after.mount_point):
        return
    names = _fixed_names(after)
    for action in Action:
        for rule in patterns_of(after.rules, action) or ():
            is_carried = rule in (patterns_of(before.rules, action) or ()) and rule not in _SAME_EVERYWHERE
            if is_carried and (before.mount_point or _may_name(rule, after.mount_point, names)):
                place = (
                    f"under {after.mount_point!r}" if after.mount_point else f"outside {before.mount_point!r}"
                )
                raise InvalidError(
                    f"the {action} rule {rule!r} of {after.name!r} would name other topics {place}: choose whether "
                    "to translate the rules or keep their text, with `sluicemq credentials confine --rules`"
                )


def with_rules_under(credentials: Credentials) -> Credentials:
    """Rewrite rules that name the cluster's topics, for the credentials' mount point. They never allow more.

    Raises:
        InvalidError: One is an RE2 pattern.
    """
    names = _fixed_names(credentials)
    rules = _each_list(credentials.rules, lambda listed: _under(listed, credentials.mount_point, names))
    return replace(credentials, rules=rules)


def _fixed_names(credentials: Credentials) -> dict[str, str]:
    """The values of the placeholders that are the same for all their clients."""
    names = {
        CLIENT_ID: getattr(credentials, "client_id", None),
        USERNAME: getattr(credentials, "username", None),
    }
    return {placeholder: name for placeholder, name in names.items() if name}


def _each_list(rules: Rules, translate: Callable[[tuple[str, ...]], Iterable[str]]) -> Rules:
    publish, subscribe = (
        listed and tuple(map(Verbatim, dict.fromkeys(translate(listed))))
        for listed in (rules.publish, rules.subscribe)
    )
    return Rules(publish, subscribe)


def _under(rules: tuple[str, ...], mount_point: str, names: dict[str, str]) -> list[str]:
    translated = []
    for rule in rules:
        if rule in _SAME_EVERYWHERE:
            translated.append(rule)
            continue
        marker, filter = _split_filter_rule(rule)
        if own := _own_filter(filter, mount_point, names, is_denied=marker == DENY):
            translated.append(marker + own)
        elif marker == DENY and _is_reserved(filter):
            translated.append(rule)  # the tenant has such topics of its own
    return [*translated, *_reserved_denials(translated)]


def _reserved_denials(rules: list[str]) -> Iterator[str]:
    """`north/+/key` denies `north/$aws/key`, but `+/key` does not deny `$aws/key`, so that needs its own rule."""
    split = list(map(split_rule, rules))
    roots = [
        filter.partition("/")[0] for marker, filter in split if marker == FILTER and _is_reserved(filter)
    ]
    for marker, filter in split:
        if marker == DENY and filter.startswith(("+", "#")):
            yield from (DENY + root + ("/#" if filter == "#" else filter[1:]) for root in roots)


def _outside(rules: tuple[str, ...], mount_point: str) -> Iterator[str]:
    mount = MountPoint(mount_point)
    for rule in rules:
        if rule in _SAME_EVERYWHERE:
            yield rule
            continue
        marker, filter = _split_filter_rule(rule)
        yield marker + (mount.topic(filter) if _is_reserved(filter) else f"{mount_point}/{filter}")
        if marker == DENY and _is_reserved(filter):
            yield rule  # or it would gain the cluster's own $SYS


def _split_filter_rule(rule: str) -> tuple[str, str]:
    marker, filter = split_rule(rule)
    if not marker:
        raise InvalidError(f"the RE2 pattern {rule!r} cannot be translated: replace it with an MQTT filter")
    return marker, filter


def _is_reserved(filter: str) -> bool:
    return filter.startswith("$") and not PLACEHOLDER.match(filter)


def _own_filter(filter: str, mount_point: str, names: dict[str, str], *, is_denied: bool) -> str:
    """What a filter matches below a mount point; empty for nothing."""
    if filter.startswith(TENANT_TOPIC_PREFIX):
        own = _own_filter(filter.removeprefix(TENANT_TOPIC_PREFIX), mount_point, names, is_denied=is_denied)
        return own if _is_reserved(own) else ""
    levels = filter.split("/")
    for mount_level in mount_point.split("/"):
        if levels == ["#"]:
            break
        if not levels or not _matches(levels.pop(0), mount_level, names, if_unknown=is_denied):
            return ""
    return "/".join(levels)


def _matches(level: str, mount_level: str, names: dict[str, str], *, if_unknown: bool) -> bool:
    """`if_unknown` is the result for a level with a placeholder that each client fills differently."""
    if not names.keys() >= set(PLACEHOLDER.findall(level)):
        return if_unknown
    return level == "+" or PLACEHOLDER.sub(lambda found: names[found[0]], level) == mount_level


def _may_name(rule: str, mount_point: str, names: dict[str, str]) -> bool:
    """Whether a rule says something about the cluster's topics below a mount point."""
    marker, text = split_rule(rule)
    if marker:
        return bool(_own_filter(text, mount_point, names, is_denied=marker == DENY))
    if "|" in text:
        return True
    start = "".join(_LITERAL_START.findall(text)[:1])
    root = f"{mount_point}/"
    return start.startswith(root) or root.startswith(start)
