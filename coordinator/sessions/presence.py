"""The presence messages of one partition, in order for each client id. Pure.

A message is published in the transaction that changes its session. If its pending routes do not fit into a record, that
transaction stores it instead, and the client's later messages queue behind it. As delayed messages, which is how wills
wait, they could be overtaken.
"""

from bisect import insort
from collections import deque
from itertools import chain, islice
from operator import attrgetter

from coordinator.sessions.effects import PublishPresence, Store
from sluicemq.contracts.presence_record import PresenceChange
from sluicemq.contracts.session_record import SessionRecord, presence_key

RETRY_MS = 1_000
"""Probes prune the pending routes once a second."""
_LONGEST_REASON = 64  # characters; a remote edge could report any text
_SEQUENCE = attrgetter("sequence")


class Presence:
    """Pass every `PublishPresence` to `settle`, in order, before its transaction."""

    def __init__(self, *, is_enabled: bool) -> None:
        """What an earlier owner has postponed is published in any case."""
        self._is_enabled = is_enabled
        self._postponed: dict[str, deque[PresenceChange]] = {}
        self._sequence = 0
        self._retry_at_ms = 0

    def restore(self, client_id: str, sequence: int, change: PresenceChange | None) -> None:
        """Take a stored record; None for a tombstone."""
        self._sequence = max(self._sequence, sequence)
        queue = self._postponed.pop(client_id, deque())
        if queue and queue[0].sequence == sequence:
            queue.popleft()
        if change is not None and (change.client_id, change.sequence) == (client_id, sequence):
            insort(queue, change, key=_SEQUENCE)
        if queue:
            self._postponed[client_id] = queue

    def changed(
        self, client_id: str, session: SessionRecord, state: str, reason: str, now_ms: int
    ) -> tuple[PublishPresence, ...]:
        """The effects of a change of state."""
        if not self._is_enabled:
            return ()
        # It follows the clock, so that it also rises from one owner or cluster to the next without being stored.
        self._sequence = max(self._sequence + 1, now_ms * 1_000)
        change = PresenceChange(
            client_id,
            state,
            reason[:_LONGEST_REASON],
            now_ms,
            session.node,
            session.user_name,
            session.connection,
            self._sequence,
        )
        return (PublishPresence(change),)

    @property
    def next_deadline_ms(self) -> int | None:
        """The earliest time to call `due`; None if nothing is postponed."""
        return self._retry_at_ms if self._postponed else None

    def due(self, now_ms: int, most: int, most_bytes: int) -> list[PublishPresence]:
        """Retry postponed messages, up to a count and an approximate size. Clients take turns."""
        if not self._postponed or now_ms < self._retry_at_ms:
            return []
        self._retry_at_ms = now_ms + RETRY_MS
        retried = []
        for change in islice(chain.from_iterable(self._postponed.values()), most):
            retried.append(PublishPresence(change, is_stored=True))
            if (most_bytes := most_bytes - change.size) <= 0:
                break
        for effect in retried:
            self._postponed[effect.change.client_id] = self._postponed.pop(effect.change.client_id)
        return retried

    def settle(self, effect: PublishPresence, *, fits: bool) -> tuple[bool, Store | None]:
        """Whether to publish a message now, given whether its routes fit, and what the same transaction must store."""
        change = effect.change
        client_id = effect.change.client_id
        if not effect.is_stored:
            if fits and client_id not in self._postponed:
                return True, None
            self._postponed.setdefault(client_id, deque()).append(change)
            return False, Store(presence_key(client_id, change.sequence), change)
        if not fits or self._postponed[client_id][0] is not change:
            return False, None
        self.restore(client_id, change.sequence, None)
        self._retry_at_ms = 0
        return True, Store(presence_key(client_id, change.sequence), None)
