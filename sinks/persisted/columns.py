"""Reads what cancelling needs of the persisted log by column, without Python code per record.

It accepts only records as our own writers spell them. Which others are valid is for `records` to decide.
"""

from __future__ import annotations

import functools
from dataclasses import dataclass

import numpy as np
import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]
from numpy.typing import NDArray

from contracts.persisted_record import EVENT, EventKind
from contracts.routed_record import ROUTED_HEADERS
from sluicemq.formats.topics import SHARE_PREFIX

Numbers = NDArray[np.int64]
Flags = NDArray[np.bool_]

_NUMBER = "(?:0|[1-9][0-9]{0,17})"  # valid JSON that fits in 64 bits
_ID = f"^{_NUMBER}:{_NUMBER}$"
_OFFSETS = rf"^\[{_NUMBER}(?:,{_NUMBER})*\]$"
_NAME = r"^[^\x00]+$"  # U+0000 marks a probe


@dataclass(frozen=True)
class Messages:
    """One element per message, in log order."""

    rows: Numbers
    clients: Numbers
    """Equal numbers stand for equal client ids."""
    groups: Numbers
    """The same for share groups; all other filters have one number."""
    source_partitions: Numbers
    source_offsets: Numbers


@dataclass(frozen=True)
class Mentions:
    """One element per offset in an `acked` or `received` event, in log order."""

    rows: Numbers
    """The event's."""
    clients: Numbers
    offsets: Numbers
    is_acked: Flags


def read_columns(rows: pa.RecordBatch) -> tuple[Messages, Mentions]:
    """The messages and events in `records.COLUMNS`.

    Raises:
        pyarrow.ArrowInvalid: A client id, topic or filter is not UTF-8.
    """
    keys = rows.column("key").dictionary_encode(null_encoding="encode")
    clients = keys.indices.to_numpy().astype(np.int64)
    has_client = _flags(pc.match_substring_regex(keys.dictionary.cast(pa.string()), _NAME))[clients]
    return _messages(rows, clients, has_client), _mentions(rows, clients, has_client)


def _messages(rows: pa.RecordBatch, clients: Numbers, has_client: Flags) -> Messages:
    headers, count = rows.column("headers"), len(ROUTED_HEADERS)
    at = np.flatnonzero(has_client & _flags(pc.greater_equal(pc.list_value_length(headers), count)))
    ends = headers.offsets.to_numpy()[at + 1]
    last = [headers.values.take(ends - count + index) for index in range(count)]
    topics, ids, filters = (header.field("value").cast(pa.string()) for header in last)
    is_message = _flags(
        *(pc.equal(header.field("key"), name) for header, name in zip(last, ROUTED_HEADERS, strict=True)),
        topics.is_valid(),
        pc.match_substring_regex(ids, _ID),
        pc.match_substring_regex(filters, _NAME),
    )
    at, ids, filters = at[is_message], ids.filter(is_message), filters.filter(is_message)
    groups = pc.if_else(pc.starts_with(filters, SHARE_PREFIX), filters, "").dictionary_encode().indices
    sources = _numbers(pc.split_pattern(ids, ":").flatten())
    return Messages(at, clients[at], _numbers(groups), sources[::2], sources[1::2])


def _mentions(rows: pa.RecordBatch, clients: Numbers, has_client: Flags) -> Mentions:
    headers = rows.column("headers")
    at = np.flatnonzero(has_client & _flags(pc.equal(pc.list_value_length(headers), 1)))
    header, values = headers.values.take(headers.offsets.to_numpy()[at]), rows.column("value").take(at)
    is_acked = _flags(pc.equal(header.field("value"), EventKind.ACKED.encode()))
    is_received = _flags(pc.equal(header.field("value"), EventKind.RECEIVED.encode()))
    is_event = _flags(pc.equal(header.field("key"), EVENT), pc.match_substring_regex(values, _OFFSETS))
    is_event &= is_acked | is_received
    offsets = pc.split_pattern(pc.ascii_trim(values.filter(is_event).cast(pa.string()), "[]"), ",")
    events = np.flatnonzero(is_event)[_numbers(pc.list_parent_indices(offsets))]
    return Mentions(at[events], clients[at[events]], _numbers(offsets.flatten()), is_acked[events])


def _flags(*conditions: pa.BooleanArray) -> Flags:
    """Where all hold; null does not."""
    flags: Flags = functools.reduce(pc.and_, conditions).fill_null(False).to_numpy(zero_copy_only=False)
    return flags


def _numbers(column: pa.Array) -> Numbers:
    numbers: Numbers = column.cast(pa.int64()).to_numpy()
    return numbers
