"""What an import changes, and where it grants more than is stored."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice

from sluicemq.configuration.rates import parse_windows
from sluicemq.formats.topics import covers
from sluicemq.identity.answers import Rules
from sluicemq.identity.changes import MOST_ITEMS, record_change
from sluicemq.identity.credentials import Credentials
from sluicemq.identity.filter_rules import DENY, FILTER, WITHHOLD, split_rule
from sluicemq.identity.imports.disk_collections import DiskList
from sluicemq.identity.limits import LABELS, Limits
from sluicemq.identity.rules import EVERYTHING, Action, patterns_of

_CLIENT_FIELDS = {
    "client_id": "client id",
    "username": "user name",
    "common_name": "common name",
    "is_pattern": "'common name is pattern'",
}


@dataclass
class ImportReport:
    """The outcome of an import or its dry run. It never contains a secret."""

    added: int = 0
    replaced: int = 0
    widened: DiskList[str] = field(default_factory=DiskList)
    """One line for each change that may allow something that the stored entry did not."""
    warnings: DiskList[str] = field(default_factory=DiskList)
    """One line for each thing that was accepted but may be a mistake."""

    def record(self, summary: str, names: Iterable[str]) -> None:
        """Add a stored import to the audit trail, with its counts and the first items of each list."""
        record_change(
            summary,
            added=self.added,
            replaced=self.replaced,
            names=list(islice(names, MOST_ITEMS)),
            widened_count=len(self.widened),
            widened=self.widened[:MOST_ITEMS],
            warnings=self.warnings[-MOST_ITEMS:],  # the last ones count the unrestricted credentials
        )


def widened_credentials(before: Credentials, after: Credentials) -> Iterator[str]:
    """Describe each change that accepts other clients or allows them more."""
    if after.is_enabled and not before.is_enabled:
        yield "is enabled again"
    if before.kind != after.kind:
        yield f"changes from {before.kind} to {after.kind} authentication"
    if before.client_type != after.client_type:
        yield f"changes from {before.client_type} to {after.client_type}"
    for name, label in _CLIENT_FIELDS.items():
        old = getattr(before, name, None)
        new = getattr(after, name, None)
        if old is not None and new is None:
            yield f"no longer requires the {label} {old!r}"
        elif old not in (None, new):
            yield f"changes its {label} from {old!r} to {new!r}"
    yield from widened_access(before, after)
    yield from _widened_limits(before.limits, after.limits)


def widened_access(before: Credentials, after: Credentials) -> Iterator[str]:
    """Describe each change that opens other topics or client ids to the same clients."""
    if before.mount_point not in ("", after.mount_point):
        yield f"leaves the mount point {before.mount_point!r}"
    if after.all_tenants and not before.all_tenants:
        yield "sees all tenants"
    if not after.client_id_prefix.startswith(before.client_id_prefix):
        yield f"no longer requires the client id prefix {before.client_id_prefix!r}"
    yield from widened_rules(before.rules, after.rules)


def _widened_limits(before: Limits, after: Limits) -> Iterator[str]:
    for name, label in LABELS.items():
        old = getattr(before, name)
        new = getattr(after, name)
        if old is None:
            continue
        if new is None:
            yield f"loses its limit on {label}"
        elif _is_faster(new, old) if isinstance(new, str) else new > old:
            yield f"raises its limit on {label} from {old} to {new}"


def _is_faster(rate: str, other: str) -> bool:
    """Whether a window of `other` has none in `rate` that is at least as strict."""
    return not all(
        any(new.count <= old.count and new.step >= old.step for new in parse_windows(rate))
        for old in parse_windows(other)
    )


def widened_rules(before: Rules, after: Rules) -> Iterator[str]:
    """Describe new allow rules and removed deny rules. RE2 patterns are compared as text, so any new one counts."""
    for action in Action:
        old = patterns_of(before, action)
        new = patterns_of(after, action)
        if old is None:
            continue
        for rule in (EVERYTHING,) if new is None else new:
            if not rule.startswith((DENY, WITHHOLD)) and not _is_allowed_by(old, rule):
                yield f"may {action} to {'everything' if rule == EVERYTHING else split_rule(rule)[1]}"
        for rule in old:
            if rule.startswith(DENY) and rule not in (new or ()):
                yield f"loses the {action} deny rule {split_rule(rule)[1]}"


def _is_allowed_by(rules: tuple[str, ...], rule: str) -> bool:
    if rule in rules or EVERYTHING in rules:
        return True
    marker, filter = split_rule(rule)
    return marker == FILTER and any(
        kind == FILTER and covers(other, filter) for kind, other in map(split_rule, rules)
    )
