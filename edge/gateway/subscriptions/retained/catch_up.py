"""Decides when new subscriptions read again, for retained publishes that raced with them and had no route (I9).

The coordinator reports such a race. A new coordinator knows of none, so the latest subscriptions read again then too.
"""

import time
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from edge.gateway.subscriptions.retained.reading import FilterLookup
from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.retained import ReadRetained, RetainedMissed, Snapshot, filter_weight

_REMEMBERED = 20_000  # subscriptions, as at the coordinator
RACE_SECONDS = 120.0
"""The longest that a publish is assumed to take from its barrier to the retained log."""


@dataclass(slots=True)
class Watch:
    """The new subscriptions of one read."""

    query: ReadRetained
    lookups: Sequence[FilterLookup]
    first_read_at: float | None
    snapshot: Snapshot | None = None
    """Set once the read is acknowledged."""
    has_missed: bool = False


class CatchUp:
    """The latest reads for new subscriptions."""

    def __init__(self, link: Link, read_again: Callable[[Watch], None]) -> None:
        self._read_again = read_again
        self._watches: OrderedDict[int, Watch] = OrderedDict()
        self._weight = 0
        # An answer proves that all earlier reports have arrived, so an outage does not count towards a watch's age.
        self._answered_at = 0.0
        link.listen(RetainedMissed, self._missed)
        link.listen(CoordinatorChanged, self._coordinator_changed)

    def opened(self, query: ReadRetained, lookups: Sequence[FilterLookup], previous: Watch | None) -> None:
        """A read was requested; `previous` is the one that it catches up with."""
        if new := [lookup for lookup in lookups if lookup.created_at is not None]:
            self._watches[query.read_id] = Watch(query, new, previous.first_read_at if previous else None)
            self._weight += _weight(new)
        while self._weight > _REMEMBERED:
            self._pop(next(iter(self._watches)))

    def acknowledged(self, read_id: int, snapshot: Snapshot) -> None:
        """A read's first page has arrived, and its SUBACK is sent."""
        self._answered_at = time.monotonic()
        if (watch := self._watches.get(read_id)) is not None:
            watch.snapshot = snapshot
            watch.first_read_at = watch.first_read_at or self._answered_at
            if watch.has_missed:
                self._catch_up(read_id)
            elif self._is_old(watch):
                self._pop(read_id)

    def _missed(self, event: RetainedMissed) -> None:
        self._catch_up(event.read_id)

    def _coordinator_changed(self, _: CoordinatorChanged) -> None:
        for read_id in [read_id for read_id, watch in self._watches.items() if not self._is_old(watch)]:
            self._catch_up(read_id)

    def _catch_up(self, read_id: int) -> None:
        if (watch := self._watches.get(read_id)) is None:
            return
        if watch.snapshot is None:
            watch.has_missed = True
            return
        self._pop(read_id)
        self._read_again(watch)

    def _is_old(self, watch: Watch) -> bool:
        return watch.first_read_at is not None and self._answered_at - watch.first_read_at > RACE_SECONDS

    def _pop(self, read_id: int) -> None:
        self._weight -= _weight(self._watches.pop(read_id).lookups)


def _weight(lookups: Sequence[FilterLookup]) -> int:
    return sum(filter_weight(lookup.filter) for lookup in lookups)
