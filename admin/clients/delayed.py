"""An index of the pending messages in `tbmq.msg.delayed`, without their payloads."""

import hashlib
import heapq
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

lazy from cachetools import FIFOCache

from admin.clients.search import matcher
from sluicemq.contracts import delayed_record, publish_record
from sluicemq.formats.mount_points import MountPoint

KEPT_OUTCOMES = 10_000
"""For late and repeated cancellations; about 2 MB."""


@dataclass(frozen=True, slots=True)
class DelayedMessage:
    """A message that waits to be published."""

    topic: str
    id: str
    """Identifies it within its topic."""
    due_at_ms: int
    size: int
    """Bytes of its payload."""
    qos: int
    retain: bool
    client_id: str


class Outcome(Enum):
    """What a message's tombstone says."""

    PUBLISHED = auto()
    """Also if the scheduler dropped it as invalid, or another producer wrote the tombstone."""
    CANCELLED = auto()


@dataclass(slots=True)
class Pending:
    """A message in the log. Whoever keeps this object learns the outcome, however many others end meanwhile."""

    message: DelayedMessage
    partition: int
    outcome: Outcome | None = None


class DelayedMessages:
    """Not thread-safe."""

    def __init__(self) -> None:
        self._pending: dict[bytes, Pending] = {}
        self._outcomes = FIFOCache[bytes, Outcome](KEPT_OUTCOMES)

    def take(
        self, partition: int, key: bytes, value: bytes | None, headers: Sequence[tuple[str, bytes | None]]
    ) -> None:
        """Apply the log's next record; raises `RecordError` if it is malformed."""
        if value is None:
            if delayed_record.decode_cancellation(key) is None:
                self._end(
                    key, Outcome.CANCELLED if delayed_record.CANCELLED in headers else Outcome.PUBLISHED
                )
            return
        topic, id = delayed_record.decode_key(key)
        record = publish_record.decode(topic, None, headers)
        due_at_ms = delayed_record.decode_due(headers)
        message = DelayedMessage(
            record.topic, id, due_at_ms, len(value), record.qos, record.retain, record.client_id
        )
        self._pending.setdefault(key, Pending(message, partition)).message = message

    def get(self, key: bytes) -> Pending | Outcome | None:
        """A waiting message, or the outcome of a recent one."""
        return self._pending.get(key) or self._outcomes.get(_digest(key))

    def find(
        self, search: str, offset: int, limit: int, tenant: MountPoint | None = None
    ) -> tuple[int, list[DelayedMessage]]:
        """The number of messages whose topic matches a `search.matcher` pattern, and one page, soonest first."""
        is_match = matcher(search)
        found = [
            pending.message
            for pending in self._pending.values()
            if not search or is_match(pending.message.topic)
        ]
        if tenant is not None:
            found = [message for message in found if tenant.own_topic(message.topic)]
        return len(found), heapq.nsmallest(offset + limit, found, key=lambda message: message.due_at_ms)[
            offset:
        ]

    def _end(self, key: bytes, outcome: Outcome) -> None:
        if pending := self._pending.pop(key, None):
            pending.outcome = outcome
        self._outcomes[_digest(key)] = outcome


def _digest(key: bytes) -> bytes:
    return hashlib.sha256(key).digest()  # a key can have 64 KiB
