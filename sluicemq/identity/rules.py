"""Authorizes a client's publishes, subscriptions and deliveries against its rules.

Safe on the event loop: there is no I/O, a check takes microseconds, and topics are cached.

Presence and client events carry other clients' user names and addresses, so only a rule that names them allows them.
A wider subscription, such as `$SYS/#`, is granted, and `Permissions.may_receive` then withholds them.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from enum import StrEnum
from functools import lru_cache
from typing import ClassVar

from sluicemq.contracts.delayed_record import parse_delayed
from sluicemq.formats.errors import TopicError
from sluicemq.formats.system_topics import is_about_clients, reaches_clients, tenants_system_names
from sluicemq.formats.topics import (
    DELAYED_PREFIX,
    EXCLUSIVE_PREFIX,
    covers,
    overlaps,
    parse_exclusive,
    parse_share,
    validate_filter,
)
from sluicemq.identity.answers import Rules
from sluicemq.identity.derived_topics import derived_filters, names_integrations
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, PLACEHOLDER, WITHHOLD, check_filter, fill_filter, split_rule
from sluicemq.identity.patterns import PATTERN_CACHE_SIZE, check_pattern, fill, matches, placeholders_of
from sluicemq.identity.rule_mistakes import check_placeholders, rule_warnings, wildcard_hint
from sluicemq.identity.wildcards import allows

MAX_PATTERNS = 100
"""Per action."""
EVERYTHING = ".*"
"""The rule equivalent to an unrestricted list."""

_CACHED_TOPICS = 16  # topics guaranteed per client; a gateway may have tens of thousands of clients
_MAX_CACHED_TOPICS = 1_024  # topics per client, while the shared budget lasts
_SHARED_CACHE_BUDGET = 65_536  # additional topics across all clients: about 20 MiB
_MAX_CACHED_LENGTH = 256  # characters
_NAMES_CLIENTS = re.compile(r"SYS\b.*\bclients\b")  # in a filter or in a pattern, which escapes the $


class Action(StrEnum):
    """What a client may do; the names of the lists in `Rules`."""

    PUBLISH = "publish"
    SUBSCRIBE = "subscribe"


def patterns_of(rules: Rules, action: Action) -> tuple[str, ...] | None:
    """The list for an action."""
    return rules.publish if action is Action.PUBLISH else rules.subscribe


def with_patterns(rules: Rules, action: Action, patterns: tuple[str, ...] | None) -> Rules:
    """Replace the list for an action."""
    return replace(rules, **{action.value: patterns})


def with_pattern(rules: Rules, action: Action, pattern: str) -> Rules:
    """Add a rule. An unrestricted list then allows only this rule, or for a deny rule everything else."""
    patterns = patterns_of(rules, action)
    if patterns is None:
        patterns = (EVERYTHING,) if pattern.startswith((DENY, WITHHOLD)) else ()
    return rules if pattern in patterns else with_patterns(rules, action, (*patterns, pattern))


def check_rules(rules: Rules) -> None:
    """Check rules before they are stored, or used for the first time.

    Raises:
        InvalidError: A rule is invalid or has another broker's placeholder, or there are too many.
    """
    for patterns in (rules.publish or (), [rule for rule in rules.subscribe or () if rule != WITHHOLD]):
        if len(patterns) > MAX_PATTERNS:
            raise InvalidError(
                f"a list has {len(patterns)} patterns, {MAX_PATTERNS} are allowed: combine some"
            )
        for pattern in patterns:
            check_placeholders(pattern)
            _check_rule(pattern)


@lru_cache(maxsize=PATTERN_CACHE_SIZE)  # the rows of an import mostly repeat their rules
def _check_rule(rule: str) -> None:
    marker, text = split_rule(rule)
    if text.startswith(WITHHOLD):
        raise InvalidError(f"{WITHHOLD} is a subscribe rule of its own: give it alone, and not as a filter")
    if marker:
        check_filter(text)
    elif rule.partition("/")[0] == "+":
        raise InvalidError(wildcard_hint(rule))
    else:
        check_pattern(rule)


def syntax_warnings(rules: Rules) -> list[str]:
    """One line for each rule that is valid, but probably does not match what its author meant."""
    return list(dict.fromkeys(warning for rule in _all(rules) for warning in _warnings(rule)))


@lru_cache(maxsize=PATTERN_CACHE_SIZE)
def _warnings(rule: str) -> tuple[str, ...]:
    return tuple(rule_warnings(rule))


def placeholders(rules: Rules) -> set[str]:
    """Which of `${clientid}` and `${username}` the rules use."""
    return {
        name
        for marker, text in map(split_rule, _all(rules))
        for name in (PLACEHOLDER.findall(text) if marker else placeholders_of(text))
    }


def _all(rules: Rules) -> tuple[str, ...]:
    return (*(rules.publish or ()), *(rules.subscribe or ()))


class Permissions:
    """One client's rules."""

    _budget: ClassVar[int] = _SHARED_CACHE_BUDGET

    def __init__(self, rules: Rules, client_id: str, username: str | None) -> None:
        """`rules` must be validated; `client_id` and `username` replace their placeholders."""
        self._publish = _RuleList(rules.publish, Action.PUBLISH, client_id, username)
        self._subscribe = _RuleList(rules.subscribe, Action.SUBSCRIBE, client_id, username)
        self.published: dict[str, str] = {}
        """Cache of allowed topic → rule; hot paths check it before calling `publish`."""
        self.withholds = WITHHOLD in (rules.subscribe or ())
        """Whether subscriptions may be wider than the rules, so that each delivery must pass `may_receive`."""
        self._received: dict[str, bool] = {}
        self._taken = 0  # entries taken from the shared budget

    def __del__(self) -> None:
        type(self)._budget += self._taken  # at exit, the module's names are gone

    def publish(self, topic: str) -> str | None:
        """The rule, as written, that allows publishing to a topic; None if denied.

        `$delayed/<seconds>/<topic>` is checked as `<topic>`.
        """
        if (known := self.published.get(topic)) is not None:
            return known
        allowed = self._allowing(topic)
        if allowed is not None and len(topic) <= _MAX_CACHED_LENGTH and self._reserve_cache_entry():
            self.published[topic] = allowed
        return allowed

    def _reserve_cache_entry(self) -> bool:
        """Reserve a cache entry, from the shared budget if the client's own are used up."""
        remembered = len(self.published) + len(self._received)
        if remembered < _CACHED_TOPICS + self._taken:
            return True
        if remembered >= _MAX_CACHED_TOPICS or Permissions._budget <= 0:
            return False
        Permissions._budget -= 1
        self._taken += 1
        return True

    def _allowing(self, topic: str) -> str | None:
        plain = topic
        if topic.startswith(DELAYED_PREFIX):
            try:
                plain = parse_delayed(topic).topic
            except TopicError:
                return None
        return self._publish.allowing(plain)

    def subscribe(self, filter: str) -> str | None:
        """The rule, as written, that allows a filter's topics, except perhaps those about clients; None if denied.

        Shared and exclusive prefixes are removed first. See `sluicemq.identity.wildcards` for filters with wildcards.
        The result is `WITHHOLD` if that rule lets the filter deliver some of its topics.
        """
        try:
            plain = plain_filter(filter)
        except TopicError:
            return None
        # A group's member, or an exclusive subscriber, would take the withheld messages from those who may have them.
        needs_naming = is_about_clients(plain) if plain == filter else reaches_clients(plain)
        rule = self._subscribe.allowing(plain, must_name_clients=needs_naming)
        # An exclusive subscription would keep the other topics from everybody else.
        if rule is None and self.withholds and EXCLUSIVE_PREFIX not in filter.removesuffix(plain):
            return WITHHOLD if self._subscribe.allows_part(plain, must_name_clients=needs_naming) else None
        return rule

    def accepts(self, filter: str) -> bool:
        """Whether a subscription is granted. With `WITHHOLD`, an ordinary one is even if it can deliver nothing.

        A shared one is not: its member would only take messages from the group.
        """
        if self.subscribe(filter) is not None:
            return True
        try:
            return self.withholds and plain_filter(filter) == filter
        except TopicError:
            return False

    def may_receive(self, topic: str) -> bool:
        """Whether the subscribe rules allow a message on this topic."""
        if (is_allowed := self._received.get(topic)) is None:
            is_allowed = (
                self._subscribe.allowing(topic, must_name_clients=is_about_clients(topic)) is not None
            )
            if len(topic) <= _MAX_CACHED_LENGTH and self._reserve_cache_entry():
                self._received[topic] = is_allowed
        return is_allowed


def plain_filter(filter: str) -> str:
    """A filter without `$share/<group>/`, `$queue/` and `$exclusive/`, in whatever order.

    Raises:
        TopicError: The filter is invalid.
    """
    validate_filter(filter)
    while True:
        share = parse_share(filter)
        exclusive = parse_exclusive(filter)
        if share is None and exclusive is None:
            return filter
        filter = share.filter if share is not None else exclusive or ""
        validate_filter(filter)


_Allowed = tuple[str, Callable[[str, str], bool], str]
"""An allow rule as written, the function that matches it, and its text with a client's names."""


class _RuleList:
    """The rules for one action, with a client's names substituted."""

    __slots__ = ("_allowed", "_denied", "_is_for_reading")

    def __init__(
        self,
        rules: Sequence[str] | None,
        action: Action,
        client_id: str,
        username: str | None,
    ) -> None:
        self._allowed: list[_Allowed] = []
        self._denied: list[str] = []
        self._is_for_reading = action is Action.SUBSCRIBE
        match_pattern = allows if self._is_for_reading else matches
        for rule in (EVERYTHING,) if rules is None else rules:
            if rule == WITHHOLD:
                continue
            marker, text = split_rule(rule)
            filled = fill_filter(text, client_id, username) if marker else fill(text, client_id, username)
            if filled is None:
                if marker == DENY:  # an unusable name must not let a client evade the rule
                    self._allowed.clear()
                    return
            elif marker == DENY:
                self._denied.append(filled)
            else:
                self._allowed.append((rule, covers if marker else match_pattern, filled))

    def allowing(self, topic: str, *, must_name_clients: bool = False) -> str | None:
        """The rule that allows a topic or filter; None if it is denied."""
        if self._denied and self._denies_any(topic):
            return None
        allowed = self._naming_clients() if must_name_clients else self._allowed
        return next((rule for rule, match, filled in allowed if match(filled, topic)), None)

    def allows_part(self, filter: str, *, must_name_clients: bool = False) -> bool:
        """Whether a filter that is not allowed as a whole may match an allowed topic. Any RE2 pattern might."""
        if not {"+", "#"} & set(filter) or self._denies_all(filter):
            return False
        allowed = self._naming_clients() if must_name_clients else self._allowed
        return any(
            match is not covers or (overlaps(filled, filter) and not self._denies_all(filled))
            for _, match, filled in allowed
        )

    def _naming_clients(self) -> list[_Allowed]:
        """Judged as written, so that no client id can make a rule name them."""
        return [allowed for allowed in self._allowed if _NAMES_CLIENTS.search(allowed[0])]

    def _denies_any(self, filter: str) -> bool:
        """A rule against `$SYS` topics also holds for the tenants' own."""
        if not filter.startswith("$"):
            return any(overlaps(denied, filter) for denied in self._denied)
        names = (filter, *tenants_system_names(filter))
        return any(
            overlaps(denied, name) for denied in (*self._denied, *self._denied_copies()) for name in names
        )

    def _denied_copies(self) -> Iterator[str]:
        """Derived at each check of a reserved topic, which is rare, so that a client holds no further filters."""
        if self._is_for_reading:
            is_unnamed = not any(names_integrations(rule) for rule, _, _ in self._allowed)
            for denied in self._denied:
                yield from derived_filters(denied, with_dead_letters=is_unnamed)

    def _denies_all(self, filter: str) -> bool:
        return any(covers(denied, filter) for denied in self._denied)


UNRESTRICTED = Permissions(Rules(), "", None)
"""Those of every authenticated client without rules: all but presence and client events."""
