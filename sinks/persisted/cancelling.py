"""Cancels messages against their acknowledgements by column, so that the fold never sees most records.

Folding what remains of some rows gives exactly the changes and the deduplication state of folding them all. That holds
only at their end, so the fold must never be written in between.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TypeGuard

import numpy as np
import pyarrow as pa  # type: ignore[import-untyped]

from sinks.persisted.columns import Flags, Mentions, Messages, Numbers, read_columns
from sinks.persisted.records import Record, read_records
from sluicemq.contracts.persisted_log import PartitionFold, Repeats
from sluicemq.contracts.persisted_record import ACKNOWLEDGEMENTS, Event, Message
from sluicemq.contracts.retained_record import is_copy
from sluicemq.contracts.routed_record import Route


@dataclass(frozen=True)
class Remainder:
    """What the fold has to take."""

    records: list[Record]
    """In log order."""
    cancelled: int = 0
    """The number of messages left out."""
    duplicates: Sequence[int] = ()
    """The offsets of the duplicates among those."""


def cancel_acknowledged(rows: pa.RecordBatch, fold: PartitionFold) -> Remainder:
    """Leave out duplicates, the messages that these rows also complete, and the mentions of those in events.

    Args:
        rows: `records.COLUMNS` of one Kafka partition: at least one row, and none that the fold has taken.
        fold: Is not changed.
    """
    offsets = rows.column("offset").to_numpy()
    try:
        messages, mentions = read_columns(rows)
    except pa.ArrowInvalid:
        return _everything(rows)
    is_other = np.ones(len(offsets), np.bool_)
    is_other[messages.rows] = is_other[mentions.rows] = False
    others = np.flatnonzero(is_other)
    if not len(messages.rows) or _interferes(rows, others, messages, fold):
        return _everything(rows)

    is_repeat, is_needed = _deduplicate(messages, fold.repeats)
    is_complete, subjects = _match(messages, offsets[messages.rows], mentions)
    is_cancelled = (is_complete | is_repeat) & ~is_needed
    is_open = (subjects < 0) | ~(is_complete & is_cancelled)[subjects]
    open_rows = mentions.rows[is_open]
    open_offsets = defaultdict[int, dict[int, list[int]]](dict)
    for row, slot, offset in np.stack(
        (open_rows, mentions.slots[is_open], mentions.offsets[is_open]), 1
    ).tolist():
        open_offsets[row].setdefault(slot, []).append(offset)
    kept = np.unique(np.concatenate((others, messages.rows[~is_cancelled], open_rows)))
    records = [
        [replace(record[slot], offsets=tuple(some)) for slot, some in open_offsets[row].items()]
        if row in open_offsets and _has_mentions(record)
        else record
        for record, row in zip(read_records(rows.take(kept)), kept.tolist(), strict=True)
    ]
    return Remainder(
        records, int(is_cancelled.sum()), offsets[messages.rows[is_cancelled & is_repeat]].tolist()
    )


def _has_mentions(record: Record) -> TypeGuard[Sequence[Event]]:
    return (
        isinstance(record, Sequence) and isinstance(record[0], Event) and record[0].kind in ACKNOWLEDGEMENTS
    )


def _everything(rows: pa.RecordBatch) -> Remainder:
    return Remainder(list(read_records(rows)))


def _interferes(rows: pa.RecordBatch, others: Numbers, messages: Messages, fold: PartitionFold) -> bool:
    """Whether something that the columns do not show concerns their messages.

    That is a list, a foreign writer's record, or a marker that makes later messages duplicates.
    """
    for row, record in zip(others, read_records(rows.take(others)), strict=True):
        if isinstance(record, Route):
            follows = (messages.rows > row) & (messages.source_partitions == record.partition)
            if (messages.source_offsets[follows] < record.offset).any():
                return True
        elif record is not None and (isinstance(record[0], Message) or _has_mentions(record)):
            return True
    first = rows.column("offset")[0].as_py()
    return any(max(changes.received) >= first for changes in fold.clients.values() if changes.received)


def _deduplicate(messages: Messages, before: Repeats) -> tuple[Flags, Flags]:
    """Which messages are duplicates by the rules of `Repeats`, and which it has to see itself.

    It has to see those at a source's highest offset so far, which only it can judge, and at the new one, which are its
    next state.
    """
    sources = messages.source_partitions
    offsets = messages.source_offsets
    is_repeat, is_needed = np.zeros((2, len(sources)), np.bool_)
    order = np.lexsort((messages.groups, messages.clients, offsets, sources))  # stable: the first stays first
    identities = np.stack((sources, offsets, messages.clients, messages.groups))[:, order]
    is_repeat[order[1:]] = (identities[:, 1:] == identities[:, :-1]).all(axis=0)
    for at in np.split(order, np.flatnonzero(np.diff(identities[0])) + 1):
        at.sort()
        if is_copy(source := int(sources[at[0]])):
            is_repeat[at] = False
            continue
        stored = before.highest.get(source, -1)
        own = offsets[at]
        highest = np.maximum(np.maximum.accumulate(own), stored)
        is_repeat[at] |= own < highest
        is_needed[at] = (own == highest) & ((own == stored) | (own == highest[-1]))
    return is_repeat, is_needed


def _match(messages: Messages, offsets: Numbers, mentions: Mentions) -> tuple[Flags, Numbers]:
    """Which messages have an `acked` after them as their last mention, and each mention's message, or -1."""
    subjects = np.minimum(np.searchsorted(offsets, mentions.offsets), len(offsets) - 1)
    is_known = (offsets[subjects] == mentions.offsets) & (messages.clients[subjects] == mentions.clients)
    known = np.flatnonzero(is_known)[::-1]
    mentioned, firsts = np.unique(subjects[known], return_index=True)
    last = known[firsts]
    is_complete = np.zeros(len(offsets), np.bool_)
    is_complete[mentioned] = mentions.is_acked[last] & (mentions.rows[last] > messages.rows[mentioned])
    return is_complete, np.where(is_known, subjects, -1)
