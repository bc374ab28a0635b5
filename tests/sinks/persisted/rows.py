"""Records of the persisted log as Spark passes them to a worker."""

from collections.abc import Iterator
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]

from sinks.persisted.records import COLUMNS
from sluicemq.contracts.persisted_record import EventKind, encode_event, encode_list_key
from sluicemq.contracts.routed_record import TOPIC, encode_id
from sluicemq.formats import headers as h

Row = dict[str, Any]
PARTITION = 3
SCHEMA = pa.schema(
    [
        ("partition", pa.int32()),
        ("offset", pa.int64()),
        ("key", pa.binary()),
        ("value", pa.binary()),
        ("headers", pa.list_(pa.struct([("key", pa.string()), ("value", pa.binary())]))),
    ]
)


def message(offset: int, client: str = "c", value: bytes = b"x") -> Row:
    headers = [(TOPIC, b"t"), (h.ID, encode_id(0, offset)), (h.FILTER, b"t")]
    return row(offset, client.encode(), value, headers)


def event(offset: int, kind: EventKind, *offsets: int, client: str = "c") -> Row:
    value, headers = encode_event(kind, offsets)
    return row(offset, client.encode(), value, headers)


def listed(*rows: Row) -> Row:
    """One record in place of a message or an acknowledgement of each client."""
    is_event = len(rows[0]["headers"]) == 1
    value = b"[%b]" % b",".join(row["value"] for row in rows) if is_event else rows[0]["value"]
    return {**rows[0], "key": encode_list_key([row["key"] for row in rows], 7), "value": value}


def row(offset: int, key: bytes | None, value: bytes | None, headers: h.Headers | None) -> Row:
    pairs = None if headers is None else [{"key": name, "value": content} for name, content in headers]
    return dict(zip(COLUMNS, (PARTITION, offset, key, value, pairs), strict=True))


def arrow(rows: list[Row], cut: int) -> Iterator[pa.RecordBatch]:
    """Rows as Spark hands them over: in batches of at most `cut`, which may be slices of a larger one."""
    whole = pa.RecordBatch.from_pylist(rows, schema=SCHEMA)
    yield whole.slice(0, 0)
    for begin in range(0, len(rows), cut):
        yield whole.slice(begin, cut)
