"""What a check yields, and the table that sums it up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple


class Guarantee(StrEnum):
    """The rows of the table in docs/guarantees.md, and what docs/backup.md promises."""

    ACKNOWLEDGEMENTS = "Acknowledgements"
    SUBSCRIPTIONS = "Subscriptions"
    NO_LOSS = "No loss"
    NO_DUPLICATES = "No duplicates"
    ORDER = "Order"
    RETAINED = "Retained messages"
    WILLS = "Wills"
    SESSIONS = "Sessions"
    PRESENCE = "Presence"
    BACKUP = "Backup"


class Case(NamedTuple):
    """One occasion on which a guarantee could have been broken. Without a violation or an excuse, it held."""

    guarantee: Guarantee
    kind: str
    violation: str = ""
    excuse: str = ""
    """The documented exception that applies."""
    due_at: float = 0.0
    """For something missing, the time until which it could still come; `NEVER` is the end of the run."""

    def violated(self, description: str, due_at: float = 0.0) -> Case:
        """This case as a violation."""
        return self._replace(violation=description, due_at=due_at)

    def excused(self, exception: str) -> Case:
        """This case as a documented exception."""
        return self._replace(excuse=exception)


@dataclass
class Row:
    """The cases of one guarantee."""

    checked: Counter[str] = field(default_factory=Counter)
    """By kind, without the excused ones."""
    excused: Counter[str] = field(default_factory=Counter)
    """By exception."""
    violations: list[Case] = field(default_factory=list)

    def add(self, case: Case, count: int) -> None:
        """Count equal cases."""
        if case.excuse:
            self.excused[case.excuse] += count
            return
        self.checked[case.kind] += count
        if case.violation:
            self.violations += [case] * count


@dataclass(frozen=True)
class Verdict:
    """The table of guarantees."""

    rows: Mapping[Guarantee, Row]

    @property
    def violations(self) -> list[str]:
        """Everything that fails the run, which includes a guarantee without a case."""
        rows = self.rows.items()
        found = [f"{name}: {case.violation}" for name, row in rows for case in row.violations]
        return found + [f"{name}: nothing was checked" for name, row in rows if not row.checked]

    def awaited(self, now: float) -> list[str]:
        """The violations that waiting could still resolve."""
        return [case.violation for row in self.rows.values() for case in row.violations if case.due_at > now]
