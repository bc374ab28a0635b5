"""Drops the duplicates that the router's at-least-once sink writes (I4).

The records of one source partition reach a node in order, so one at or below the highest offset taken for its
(source partition, filter) is a duplicate. A newly held filter starts at the highest known offsets, so that a replay
delivers nothing older than the subscription.
"""

from sluicemq.contracts.routed_record import is_of_rule


class DeduplicationOffsets:
    """The highest source offset taken, per held filter and source partition."""

    def __init__(self) -> None:
        self._starts: dict[str, tuple[int, ...]] = {}
        """By held filter, the `floors` at its start, which many share."""
        self._taken: dict[str, dict[int, int]] = {}
        """By held filter, only the partitions that have advanced since."""
        self._seen: dict[int, int] = {}
        self._routed: dict[int, int] = {}
        self._published: dict[int, int] = {}
        self._floors: tuple[int, ...] | None = None

    def see(self, partition: int, offset: int) -> None:
        """Note an offset that the router has passed. Later subscriptions start after it."""
        if is_of_rule(partition):  # from a queue that a release up to 0.6.0 has written
            return
        if offset > self._seen.get(partition, -1):
            self._seen[partition] = offset
            self._floors = None

    def published(self, partition: int, offset: int) -> None:
        """The same for an offset that it may not have reached."""
        if offset > self._published.get(partition, -1):
            self._published[partition] = offset
            self._floors = None

    def routed(self, partition: int, offset: int) -> None:
        """Note a probe's answer. All earlier messages have arrived, so a replay with a newer table must add none."""
        self.see(partition, offset)
        self._routed[partition] = max(offset, self._routed.get(partition, -1))

    def has_routed(self, ends: tuple[int, ...]) -> bool:
        """Whether probes have shown that the downlink has brought all messages before these offsets."""
        return all(self._routed.get(partition, -1) >= end - 1 for partition, end in enumerate(ends))

    def seen(self, partition: int) -> int:
        """The highest known source offset, or -1."""
        return max(self._seen.get(partition, -1), self._published.get(partition, -1))

    def floors(self) -> tuple[int, ...]:
        """`seen` for each source partition, from 0. Subscriptions share the tuple until an offset advances."""
        if self._floors is None:
            self._floors = tuple(map(self.seen, range(max((-1, *self._seen, *self._published)) + 1)))
        return self._floors

    def arrived(self) -> tuple[int, ...]:
        """Like `floors`, but only as far as the router is known to have come."""
        return tuple(self._seen.get(partition, -1) for partition in range(max(self._seen, default=-1) + 1))

    def take(self, partition: int, offset: int, filter: str) -> bool:
        """Whether a record for a held filter is new; if so, advance the filter's offset."""
        highest = self._highest(partition, filter)
        if (highest is not None and offset <= highest) or offset < self._routed.get(partition, 0):
            return False
        self._taken.setdefault(filter, {})[partition] = offset
        return True

    def hold(self, filter: str) -> None:
        """The first local client holds this filter."""
        self._starts[filter] = self.floors()
        self._taken.pop(filter, None)

    def forget(self, filter: str) -> None:
        """No local client holds this filter any more."""
        del self._starts[filter]
        self._taken.pop(filter, None)

    def _highest(self, partition: int, filter: str) -> int | None:
        if (taken := self._taken.get(filter)) and partition in taken:
            return taken[partition]
        start = self._starts[filter]
        return start[partition] if 0 <= partition < len(start) else None
