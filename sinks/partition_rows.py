"""Reads the Arrow batches that Spark passes to Python workers."""

import itertools
from collections.abc import Iterator

import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]


def runs(rows: pa.RecordBatch) -> Iterator[tuple[int, pa.RecordBatch]]:
    """Split rows into consecutive runs of one Kafka partition."""
    encoded = pc.run_end_encode(rows.column("partition"))
    begin = 0
    for partition, end in zip(encoded.values.to_pylist(), encoded.run_ends.to_pylist(), strict=True):
        yield partition, rows.slice(begin, end - begin)
        begin = end


def is_behind(stored: int | None, known: int | None) -> bool:
    """Whether the stored position is behind the last known one."""
    return known is not None and (stored is None or stored < known)


def header_lists(rows: pa.RecordBatch) -> Iterator[list[tuple[str, bytes | None]]]:
    """Each row's headers.

    Converted by column: building a dictionary for each of a message's ten headers would dominate the sink's CPU time.
    """
    headers = rows.column("headers")
    first = headers.offsets.to_pylist()
    pairs = headers.values  # `flatten()` omits values under null lists, which would misalign the offsets.
    names = pairs.field("key").to_pylist()
    values = pairs.field("value").to_pylist()
    for begin, end in itertools.pairwise(first):
        yield list(zip(names[begin:end], values[begin:end], strict=True))
