"""Limits the share of each receiver's messages that all excuses together may cover.

Each event has its own bound, but frequent events could otherwise excuse a receiver that gets nothing.
"""

from collections import Counter
from collections.abc import Iterator

from tests.chaos.history import NEVER, Message
from tests.chaos.verdict.cases import Case, Guarantee
from tests.chaos.verdict.periods import Clock

_CHANCE = 2.0
"""Seconds after a message has reached its first subscriber, in which it usually reaches the others."""
_SHARE = 0.5
_FEW = 10
"""So many are never too many: a single event can take most messages of a receiver that has few."""


def is_deliverable(message: Message, clock: Clock, held_until: float = NEVER) -> bool:
    """Whether a receiver was subscribed, with its clock running, from a publish until it should have had it."""
    until = message.routed_at + _CHANCE
    return until < held_until and clock.runs(message.sent_at, until)


class Ceiling:
    """Sums up the cases that have `Case.deliverable_to`."""

    def __init__(self) -> None:
        self._deliverable, self._excused = Counter[str](), Counter[str]()

    def add(self, case: Case, count: int, excused: int) -> None:
        """Count equal cases, of which so many are excused."""
        if receiver := case.deliverable_to:
            self._deliverable[receiver] += count
            self._excused[receiver] += excused

    def check(self) -> Iterator[Case]:
        """One case for each receiver."""
        case = Case(Guarantee.NO_LOSS, "excused shares")
        for receiver, count in self._deliverable.items():
            excused = self._excused[receiver]
            too_many = f"{receiver} needs excuses for {excused} of the {count} messages that it was ready for"
            yield case.violated(too_many) if excused > max(_SHARE * count, _FEW) else case
