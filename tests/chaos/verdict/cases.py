"""What a check yields, and the table that sums it up."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from tests.chaos.verdict.excuses import Cause, Excuse


class Guarantee(StrEnum):
    """The rows of the table in docs/guarantees.md, what docs/backup.md promises, I23, I30, and local faults."""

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
    DROPS = "Counted drops"
    BYSTANDERS = "Bystanders"
    ACCESS = "Access"


class Case(NamedTuple):
    """One occasion on which a guarantee could have been broken. Without a violation, it held."""

    guarantee: Guarantee
    kind: str
    violation: str = ""
    causes: tuple[Cause, ...] = ()
    """The events that can excuse the violation. The first one that has not reached its bound does."""
    due_at: float = 0.0
    """For something missing, the time until which it could still come; `NEVER` is the end of the run."""
    deliverable_to: str = ""
    """The client or share group, if this is a message that counts for its `Ceiling`."""

    def violated(self, description: str, due_at: float = 0.0) -> Case:
        """This case as a violation."""
        return self._replace(violation=description, due_at=due_at)

    def unless(self, *causes: Cause) -> Case:
        """This violation, unless one of these events excuses it."""
        return self._replace(causes=causes)


class Coverage(NamedTuple):
    """How much one excuse has covered."""

    cases: int
    events: int
    most: int
    """The cases of the event that has the most."""
    bound: int
    """The bound of that event."""
    event: str


@dataclass
class Row:
    """The cases of one guarantee."""

    checked: Counter[str] = field(default_factory=Counter)
    """By kind, without the excused ones."""
    by_cause: Counter[Cause] = field(default_factory=Counter)
    """The excused ones."""
    violations: list[Case] = field(default_factory=list)

    @property
    def excused(self) -> Counter[str]:
        """The excused cases by exception."""
        return Counter({excuse: covered.cases for excuse, covered in self.coverage.items()})

    @property
    def coverage(self) -> dict[Excuse, Coverage]:
        """For each exception that applied."""
        found: dict[Excuse, Coverage] = {}
        for cause, count in self.by_cause.most_common():
            covered = found.get(cause.excuse, Coverage(0, 0, count, cause.bound, cause.event))
            found[cause.excuse] = covered._replace(cases=covered.cases + count, events=covered.events + 1)
        return found

    def add(self, case: Case, count: int, used: Counter[Cause]) -> int:
        """Count equal cases, and return how many are excused. `used` has each cause's cases, in all rows."""
        total = count
        for cause in case.causes:
            if (excused := min(count, cause.bound - used[cause])) > 0:
                used[cause] += excused
                self.by_cause[cause] += excused
                count -= excused
        if not count:
            return total
        self.checked[case.kind] += count
        if case.causes:
            excuse, event, _, bound = case.causes[0]
            case = case._replace(violation=f"{case.violation}; {event} excuses only {bound} as '{excuse}'")
        if case.violation:
            self.violations += [case] * count
        return total - count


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
