"""Reads what cancelling needs of the persisted log by column, without Python code per record.

It accepts only records as our own writers spell them. Which others are valid is for `records` to decide.
"""

import functools
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]
from numpy.typing import NDArray

from sluicemq.contracts.persisted_record import EVENT, EventKind
from sluicemq.contracts.routed_record import ROUTED_HEADERS
from sluicemq.formats.topics import SHARE_PREFIX

Numbers = NDArray[np.int64]
Flags = NDArray[np.bool_]

_NUMBER = "(?:0|[1-9][0-9]{0,17})"  # valid JSON that fits in 64 bits
_ID = f"^{_NUMBER}:{_NUMBER}$"
_ARRAY = rf"\[{_NUMBER}(?:,{_NUMBER})*\]"
_OFFSETS, _LISTED_OFFSETS = f"^{_ARRAY}$", rf"^\[{_ARRAY}(?:,{_ARRAY})*\]$"
_LIST = r"^\x00(?:[^\x00]+\x00)+[0-9]+$"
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
    slots: Numbers
    """The place of the event's client in its record."""
    clients: Numbers
    offsets: Numbers
    is_acked: Flags


class _Keys(NamedTuple):
    clients: Numbers
    """Those of all rows. The other fields have an element for each row."""
    firsts: Numbers
    counts: Numbers
    is_list: Flags


def read_columns(rows: pa.RecordBatch) -> tuple[Messages, Mentions]:
    """The events in `records.COLUMNS`, and the messages for single clients.

    Raises:
        pyarrow.ArrowInvalid: A client id, topic or filter is not UTF-8.
    """
    keys = rows.column("key").cast(pa.string()).fill_null("")
    has_client, is_list = (_flags(pc.match_substring_regex(keys, pattern)) for pattern in (_NAME, _LIST))
    parts = pc.split_pattern(keys, "\0")
    clients = _numbers(parts.flatten().dictionary_encode().indices)
    firsts = _numbers(parts.offsets)[:-1] + is_list  # a list begins with a separator, and ends with a number
    counts = np.where(is_list, _numbers(pc.list_value_length(parts)) - 2, has_client)
    return _messages(rows, clients[firsts], has_client), _mentions(
        rows, _Keys(clients, firsts, counts, is_list)
    )


def separators(rows: pa.RecordBatch) -> Numbers:
    """How often each key has U+0000: once for a marker, and for a list once more than it has clients."""
    return _numbers(pc.count_substring(rows.column("key"), "\0").fill_null(0))


def is_event(rows: pa.RecordBatch) -> Flags:
    """Which rows have a single header, as our events do."""
    return _flags(pc.equal(pc.list_value_length(rows.column("headers")), 1))


def _messages(rows: pa.RecordBatch, clients: Numbers, has_client: Flags) -> Messages:
    headers = rows.column("headers")
    count = len(ROUTED_HEADERS)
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
    at = at[is_message]
    ids = ids.filter(is_message)
    filters = filters.filter(is_message)
    groups = pc.if_else(pc.starts_with(filters, SHARE_PREFIX), filters, "").dictionary_encode().indices
    sources = _numbers(pc.split_pattern(ids, ":").flatten())
    return Messages(at, clients[at], _numbers(groups), sources[::2], sources[1::2])


def _mentions(rows: pa.RecordBatch, keys: _Keys) -> Mentions:
    headers = rows.column("headers")
    at = np.flatnonzero(is_event(rows))
    header = headers.values.take(headers.offsets.to_numpy()[at])
    values = rows.column("value").take(at)
    is_acked = _flags(pc.equal(header.field("value"), EventKind.ACKED.encode()))
    is_received = _flags(pc.equal(header.field("value"), EventKind.RECEIVED.encode()))
    has_offsets = np.where(
        keys.is_list[at],
        *(_flags(pc.match_substring_regex(values, pattern)) for pattern in (_LISTED_OFFSETS, _OFFSETS)),
    )
    has_offsets &= _numbers(pc.count_substring(values, "],[").fill_null(0)) + 1 == keys.counts[at]
    is_valid = _flags(pc.equal(header.field("key"), EVENT)) & (is_acked | is_received) & has_offsets
    arrays = pc.split_pattern(pc.ascii_trim(values.filter(is_valid).cast(pa.string()), "[]"), "],[")
    offsets = pc.split_pattern(arrays.flatten(), ",")
    of_array = _numbers(pc.list_parent_indices(offsets))
    of_record = _numbers(pc.list_parent_indices(arrays))[of_array]
    events = np.flatnonzero(is_valid)[of_record]
    slots = of_array - _numbers(arrays.offsets)[of_record]
    clients = keys.clients[keys.firsts[at[events]] + slots]
    return Mentions(at[events], slots, clients, _numbers(offsets.flatten()), is_acked[events])


def _flags(*conditions: pa.BooleanArray) -> Flags:
    """Where all hold; null does not."""
    flags: Flags = functools.reduce(pc.and_, conditions).fill_null(False).to_numpy(zero_copy_only=False)
    return flags


def _numbers(column: pa.Array) -> Numbers:
    numbers: Numbers = column.cast(pa.int64()).to_numpy()
    return numbers
