"""The readers of `mqtt_messages`."""

from __future__ import annotations

from collections.abc import Iterator

import pyarrow as pa  # type: ignore[import-untyped]
from pyspark.sql.datasource import InputPartition
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from routing.messages.rows import message_rows
from routing.routes.kafka import RouteLog
from routing.routes.log_stream import LogPart, LogStreamReader
from routing.routes.views import batches_of
from sluicemq.formats.moments import Moment
from sluicemq.formats.topics import matches


class MessagesStreamReader(LogStreamReader):
    """Streams `tbmq.msg.all`."""

    def __init__(self, log: RouteLog, start: Moment, schema: StructType, filter: str | None) -> None:
        super().__init__(log, start)
        self._schema, self._filter = schema, filter

    def read(self, partition: InputPartition) -> Iterator[pa.RecordBatch]:
        """The rows of one partition."""
        assert isinstance(partition, LogPart)  # noqa: S101 - narrows the type
        return message_batches(self._log, partition, self._schema, self._filter)


def message_batches(
    log: RouteLog, part: LogPart, schema: StructType, filter: str | None
) -> Iterator[pa.RecordBatch]:
    """The messages in a range that match a filter; all of them for None."""
    rows = message_rows(log, part.partition, part.start, part.end)
    if filter is not None:
        rows = (row for row in rows if matches(filter, row["topic"]))
    return batches_of(rows, to_arrow_schema(schema, timezone="UTC"))
