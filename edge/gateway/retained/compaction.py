"""Skips superseded records of `tbmq.msg.retained` at start-up, without decoding them."""

from __future__ import annotations

from collections.abc import Iterable

from contracts.errors import RecordError
from contracts.routed_record import decode_id
from kafkaio import Message
from kafkaio.batches import offset_of
from kafkaio.records import record_headers


def compact_retained(batches: Iterable[list[Message]]) -> list[Message]:
    """For each topic, the record that `RetainedView` would choose and the last record, in offset order.

    They differ when two gateways appended out of publish order; the tail needs both to see that and repair it.
    """
    winners: dict[bytes | None, tuple[int, int, Message]] = {}
    last: dict[bytes | None, Message] = {}
    for records in batches:
        for record in records:
            key = record.key()
            last[key] = record
            try:
                partition, offset = decode_id(record_headers(record)[-1][1])
            except (IndexError, RecordError):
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
