"""Gateway statistics: written as records, read as chart points."""

import itertools
import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from sqlalchemy import Connection, delete, insert, select

from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.stores import schemas
from sluicemq.stores.historical.tables import POSITIONS, VALUES
from sluicemq.stores.log_positions import LogDatabase

_LATE_MS = 3_600_000  # far longer than a report waits for Kafka

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Point:
    """One step of a chart."""

    node: str
    at_ms: int
    """Start of the step, in epoch milliseconds."""
    value: int
    """The last value in the step."""
    increase: int
    """The increase during the step, allowing for counters that reset to 0 when a gateway restarts."""


class StatisticsStore:
    """Gateway statistics in SQL. All methods block and may raise StoreUnavailableError."""

    def __init__(self, url: str) -> None:
        """Open the database; see `LogDatabase`."""
        self._database = LogDatabase(url, schemas.STATISTICS, POSITIONS)
        self.positions = self._database.positions
        self.misconfiguration = self._database.misconfiguration
        self.close = self._database.close
        self._previous: HistoricalRecord | None = None

    def write(
        self, partition: int, begins: int | None, next_offset: int, records: Sequence[HistoricalRecord]
    ) -> None:
        """Write records and advance the partition to `next_offset`, atomically.

        If two records share a node and timestamp, the later one wins; gateways never write such a pair.

        Raises:
            StalePositionError: The stored position is not `begins`; nothing is written.
        """
        self._database.advance(
            partition, begins, next_offset, lambda connection: _insert(connection, records)
        )
        for record in records:
            self._check_date(record)

    def nodes(self) -> list[str]:
        """The nodes that have stored values."""
        with self._database.reading() as connection:
            return list(connection.scalars(select(VALUES.c.node).distinct().order_by(VALUES.c.node)))

    def counters(self) -> list[str]:
        """The counters that have stored values."""
        with self._database.reading() as connection:
            return list(connection.scalars(select(VALUES.c.counter).distinct().order_by(VALUES.c.counter)))

    def points(
        self, counter: str, from_ms: int, to_ms: int, step_ms: int, node: str | None = None
    ) -> list[Point]:
        """A counter's time series: one point per node and non-empty step, sorted by node and time.

        Args:
            counter: A name from `sluicemq/telemetry/counters.py`, `connections_now` or `subscriptions_now`.
            from_ms: Start of the first step, in epoch milliseconds.
            to_ms: End of the range, exclusive.
            step_ms: Step length.
            node: One node; None for all.

        Raises:
            ValueError: The step is shorter than one millisecond.
        """
        if step_ms < 1:
            raise ValueError("the step must be at least one millisecond")
        columns = VALUES.c
        wanted = select(columns.node, columns.at_ms, columns.value).where(columns.counter == counter)
        if node is not None:
            wanted = wanted.where(columns.node == node)
        # Include the previous step as the baseline for the first increase.
        wanted = wanted.where(columns.at_ms >= from_ms - step_ms, columns.at_ms < to_ms)
        with self._database.reading() as connection:
            rows = connection.execute(wanted.order_by(columns.node, columns.at_ms)).all()
        return [
            point
            for name, of_node in itertools.groupby(rows, key=lambda row: row.node)
            for point in _points(name, of_node, from_ms, step_ms)
        ]

    def drop_older(self, before_ms: int) -> int:
        """Delete values older than `before_ms` and return their count."""
        with self._database.writing() as connection:
            return connection.execute(delete(VALUES).where(VALUES.c.at_ms < before_ms)).rowcount

    expire = drop_older  # rows have no order but their dates

    def _check_date(self, record: HistoricalRecord) -> None:
        previous = self._previous
        self._previous = record
        if previous and record.at_ms < previous.at_ms - _LATE_MS:
            _log.warning(
                "The report of %s is dated %d s before the previous one, of %s. Statistics are charted and deleted by"
                " these dates: synchronize the gateways' clocks",
                record.node,
                (previous.at_ms - record.at_ms) // 1_000,
                previous.node,
            )


def _insert(connection: Connection, records: Sequence[HistoricalRecord]) -> None:
    newest = {(record.node, record.at_ms): record for record in records}
    for node, at_ms in newest:
        connection.execute(delete(VALUES).filter_by(node=node, at_ms=at_ms))
    rows = [
        {"node": record.node, "counter": counter, "at_ms": record.at_ms, "value": value}
        for record in newest.values()
        for counter, value in record.counters.items()
    ]
    if rows:
        connection.execute(insert(VALUES), rows)


def _points(node: str, rows: Iterable[Any], from_ms: int, step_ms: int) -> list[Point]:
    found: dict[int, Point] = {}
    before: int | None = None
    for _, at_ms, value in rows:
        if before is None:
            rise = 0
        elif value < before:
            rise = value  # the counter has begun again at zero
        else:
            rise = value - before
        before = value
        if at_ms < from_ms:
            continue
        begins = at_ms - (at_ms - from_ms) % step_ms
        earlier = found[begins].increase if begins in found else 0
        found[begins] = Point(node, begins, value, earlier + rise)
    return list(found.values())
