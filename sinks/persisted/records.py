"""Decodes Arrow rows of the persisted log into messages and events."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto

import pyarrow as pa  # type: ignore[import-untyped]

from contracts.persisted_record import Event, Message, decode
from contracts.probe_record import is_answer
from sinks.partition_rows import header_lists
from sluicemq.formats.errors import RecordError

COLUMNS = ("partition", "offset", "key", "value", "headers")
"""The Kafka columns that folding needs."""


class Skipped(Enum):
    """Why a record is skipped."""

    UNREADABLE = auto()
    """The record is malformed."""
    PROBE = auto()
    """A probe with which the router checks its own progress."""


def read_records(rows: pa.RecordBatch) -> Iterator[Message | Event | Skipped]:
    """Yield each row's decoded record, or the reason to skip it.

    Args:
        rows: `COLUMNS` of one Kafka partition.
    """
    headers = header_lists(rows)
    offsets = rows.column("offset").to_pylist()
    keys = rows.column("key").to_pylist()
    payloads = rows.column("value").to_pylist()
    for index, (offset, found) in enumerate(zip(offsets, headers, strict=True)):
        if is_answer(found):
            yield Skipped.PROBE
            continue
        try:
            yield decode(offset, keys[index], payloads[index], found)
        except RecordError:
            yield Skipped.UNREADABLE
