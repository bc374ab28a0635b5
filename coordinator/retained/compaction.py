"""Skips superseded records of `tbmq.msg.retained` at start-up, without decoding them."""

from collections.abc import Iterable
from typing import Any

from sluicemq.contracts.routed_record import decode_id
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import offset_of


def compact_retained(batches: Iterable[list[Message]]) -> list[Message]:
    """For each topic, the record that `RetainedView` would choose and the last record, in offset order.

    They differ when two coordinators appended out of publish order; both are needed to detect and repair that.
    """
    highest: dict[bytes | None, bytes] = {}
    last: dict[bytes | None, Message] = {}
    overtaken: dict[bytes | None, Message] = {}
    for records in batches:
        for record in records:
            key = record.key()
            headers: Any = record.headers()
            id = (headers and headers[-1][1]) or b""
            known = highest.get(key, b"")
            # This loop dominates the load. Ids of equal length need no parsing to be compared.
            if (id > known and len(id) == len(known)) or _supersedes(id, known, record):
                highest[key] = id
                if overtaken:
                    overtaken.pop(key, None)
            elif known:
                overtaken.setdefault(key, last[key])
            last[key] = record
    return sorted([*overtaken.values(), *last.values()], key=offset_of)


def _supersedes(id: bytes, known: bytes, record: Message) -> bool:
    try:
        partition, offset = decode_id(id)
    except RecordError:
        return False
    try:
        known_partition, known_offset = decode_id(known)
    except RecordError:
        return True
    is_expiry = offset == known_offset and not record.value()
    return partition != known_partition or offset > known_offset or is_expiry
