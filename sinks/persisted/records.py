"""Decodes Arrow rows of the persisted log into messages and events."""

from collections.abc import Iterator, Sequence

import pyarrow as pa  # type: ignore[import-untyped]

from sinks.partition_rows import header_lists
from sluicemq.contracts.persisted_record import Event, Message, decode_all
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.routed_record import Route, decode_route
from sluicemq.formats.errors import RecordError

COLUMNS = ("partition", "offset", "key", "value", "headers")
"""The Kafka columns that folding needs."""
FETCH_BYTES = 256 << 10
"""Decoded, a fetch of small messages is five times as large. A larger one outlives the young generation."""


Record = Sequence[Message | Event] | Route | None
"""A record for each of its clients; or the source of a router's marker; or None if it is malformed."""


def read_records(rows: pa.RecordBatch) -> Iterator[Record]:
    """Decode each row.

    Args:
        rows: `COLUMNS` of one Kafka partition.
    """
    headers = header_lists(rows)
    offsets = rows.column("offset").to_pylist()
    keys = rows.column("key").to_pylist()
    payloads = rows.column("value").to_pylist()
    for index, (offset, found) in enumerate(zip(offsets, headers, strict=True)):
        try:
            yield (
                decode_route(found)
                if is_answer(found)
                else decode_all(offset, keys[index], payloads[index], found)
            )
        except RecordError:
            yield None
