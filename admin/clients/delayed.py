"""An index of the pending messages in `tbmq.msg.delayed`, without their payloads."""

from __future__ import annotations

import heapq
from collections.abc import Sequence
from dataclasses import dataclass

from admin.clients.search import matcher
from contracts import delayed_record, publish_record


@dataclass(frozen=True, slots=True)
class DelayedMessage:
    """A message that waits to be published."""

    topic: str
    due_at_ms: int
    size: int
    """Bytes of its payload."""
    qos: int
    retain: bool
    client_id: str


class DelayedMessages:
    """Not thread-safe."""

    def __init__(self) -> None:
        self._pending: dict[bytes | None, DelayedMessage] = {}

    def take(
        self, key: bytes | None, value: bytes | None, headers: Sequence[tuple[str, bytes | None]]
    ) -> None:
        """Apply the log's next record; raises `RecordError` if it is malformed."""
        if value is None:
            self._pending.pop(key, None)
            return
        record = publish_record.decode(delayed_record.decode_key(key)[0], None, headers)
        due_at_ms = delayed_record.decode_due(headers)
        self._pending[key] = DelayedMessage(
            record.topic, due_at_ms, len(value), record.qos, record.retain, record.client_id
        )

    def find(self, search: str, offset: int, limit: int) -> tuple[int, list[DelayedMessage]]:
        """The number of messages whose topic matches a `search.matcher` pattern, and one page, soonest first."""
        is_match = matcher(search)
        found = [one for one in self._pending.values() if not search or is_match(one.topic)]
        return len(found), heapq.nsmallest(offset + limit, found, key=lambda one: one.due_at_ms)[offset:]
