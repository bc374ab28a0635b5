"""Skips superseded records of `tbmq.msg.retained` at start-up, without decoding them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from kafkaio import Message
from kafkaio.batches import offset_of


def compact_retained(batches: Iterable[list[Message]]) -> list[Message]:
    """For each topic, the record that `RetainedView` would choose and the last record, in offset order.

    They differ when two gateways appended out of publish order; the tail needs both to see that and repair it.
    """
    winners: dict[bytes | None, tuple[bytes, int, Message]] = {}
    last: dict[bytes | None, Message] = {}
    for records in batches:
        for record in records:
            key = record.key()
            last[key] = record
            headers: Any = record.headers()
            try:  # `decode_id`, inlined: calls took a third of this loop, which dominates a gateway's start
                partition, _, digits = headers[-1][1].partition(b":")
                offset = int(digits)
            except (TypeError, IndexError, AttributeError, ValueError):
                continue
            winner = winners.get(key)
            if (
                winner is None
                or offset > winner[1]
                or partition != winner[0]
                or (offset == winner[1] and not record.value())  # the tombstone of an expired message
            ):
                winners[key] = partition, offset, record
    overtaken = [record for key, (_, _, record) in winners.items() if record is not last[key]]
    return sorted([*overtaken, *last.values()], key=offset_of)
