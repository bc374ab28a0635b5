"""Fills a page from a cursor without blocking the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from contracts.link.retained import RetainedCopy
from contracts.publish_record import NO_PROPERTIES, PublishRecord, property_headers
from contracts.record_sizes import record_bytes
from coordinator.retained.cursor import Cursor


def fill_page(
    cursor: Cursor, max_bytes: int, done: Callable[[list[RetainedCopy]], None], *, may_be_empty: bool = False
) -> None:
    """Call `done`, perhaps at once, with the copies that fit. The first always fits, unless `may_be_empty`."""
    _fill(cursor, [], max_bytes, done, may_be_empty)


def _fill(
    cursor: Cursor,
    copies: list[RetainedCopy],
    room: int,
    done: Callable[[list[RetainedCopy]], None],
    may_be_empty: bool,
) -> None:
    while (found := cursor.peek()) is not None:
        wanted, retained = found
        record = retained.record
        room -= _size(record)
        if room < 0 and (copies or may_be_empty):
            break
        qos = min(record.qos, wanted.qos)
        properties = None if record.properties is NO_PROPERTIES else record.properties
        position = retained.partition, retained.offset
        copies.append(RetainedCopy(wanted.index, record.topic, record.payload, qos, *position, properties))
        cursor.advance()
    if found is None and not cursor.is_done:
        asyncio.get_running_loop().call_soon(_fill, cursor, copies, room, done, may_be_empty)
    else:
        done(copies)


def _size(record: PublishRecord) -> int:
    headers = () if record.properties is NO_PROPERTIES else property_headers(record.properties)
    return record_bytes(record.topic.encode(), record.payload, headers)
