"""Converts `tbmq.sys.historical.data` records to rows of the statistics store."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import override

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql import DataFrame

from sinks.appending import RowFormat
from sluicemq.contracts import historical_record
from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.formats.errors import RecordError
from sluicemq.stores.historical import StatisticsStore

_BYTES_A_COUNTER = 100


def historical_columns(records: DataFrame) -> DataFrame:
    """Records → partition, offset, key, value."""
    return records.select("partition", "offset", "key", "value")


@dataclass(frozen=True)
class HistoricalFormat(RowFormat):
    """Writes gateway reports to the statistics store."""

    url: str
    """The database URL; may contain a password."""

    @override
    def open(self) -> StatisticsStore:
        return StatisticsStore(self.url)

    @override
    def read(self, rows: pa.RecordBatch) -> Iterator[tuple[int, HistoricalRecord | None]]:
        columns = [rows.column(name).to_pylist() for name in ("offset", "key", "value")]
        for offset, key, value in zip(*columns, strict=True):
            try:
                yield offset, historical_record.decode(key, value)
            except RecordError:
                yield offset, None

    @override
    def size(self, row: HistoricalRecord) -> int:
        return _BYTES_A_COUNTER * len(row.counters)
