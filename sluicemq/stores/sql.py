"""The session store on SQLAlchemy Core: SQLite for one machine, PostgreSQL for a cluster.

Each batch first locks its partition's row in `persisted_position`, which serializes writers.
Schema: docs/development/persistence-format.md.
"""

import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from threading import Lock
from typing import Any, override

from sqlalchemy import (
    Connection,
    Engine,
    Row,
    Select,
    Table,
    bindparam,
    case,
    delete,
    event,
    exc,
    func,
    insert,
    select,
    update,
)
from sqlalchemy.dialects import postgresql, sqlite

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import ClientChanges, PartitionBatch, Position, join_repeats
from sluicemq.stores import sql_engine
from sluicemq.stores.bodies import Entries
from sluicemq.stores.client_keys import client_key, long_client_id
from sluicemq.stores.errors import StalePositionError, StoreUnavailableError
from sluicemq.stores.port import (
    DEFAULT_LIMITS,
    PAGE_BYTES,
    ClientBacklog,
    Limits,
    Store,
    StoreCounts,
    StoredMessage,
    WaitingCounts,
)
from sluicemq.stores.sql_counts import count_below
from sluicemq.stores.sql_limit import QueueLimit, expire_overflows, overflow_of
from sluicemq.stores.sql_pages import read_page, read_queues
from sluicemq.stores.sql_sweep import Sweeper
from sluicemq.stores.tables import BODIES, MESSAGES, OVERFLOWS, POSITIONS, RECEIVED, SEEN
from sluicemq.telemetry.drop_ranking import KEPT, DropRanking

Rows = list[dict[str, Any]]


def _of_clients(table: Table) -> Select[Any]:
    is_wanted = table.c.client_id.in_(bindparam("clients", expanding=True))
    return select(table).where(table.c.kafka_partition == bindparam("partition"), is_wanted)


# Connecting devices wait for these, and SQLAlchemy takes longer to build a statement than to run it.
_POSITION = select(POSITIONS).where(POSITIONS.c.kafka_partition == bindparam("partition"))
_SEEN, _RECEIVED, _OVERFLOWS = map(_of_clients, (SEEN, RECEIVED, OVERFLOWS))


class SqlStore(Store):
    """The SQL implementation of `Store`; created by `open_store`."""

    def __init__(
        self,
        engine: Engine,
        shown_url: str,
        limits: Limits = DEFAULT_LIMITS,
        clock: Callable[[], float] = time.time,
    ) -> None:
        """`engine` comes from `sql_engine.create`; `shown_url` has no password; `clock` returns epoch seconds."""
        self._engine = engine
        self._reader = sql_engine.reading(engine)
        self._writer = sql_engine.writing(engine)
        self._sweeper = Sweeper(self._reader, self._writer)
        self._shown_url = shown_url
        self._limits = limits
        self._clock = clock
        self._operations = 0
        self.lost = Counter()
        self.drops = DropRanking()
        self._lock = Lock()
        event.listen(engine, "before_cursor_execute", self._issued)

    @property
    def operations(self) -> int:
        """Statements issued, counting each row of an executemany."""
        return self._operations

    def check_requirements(self, *, writes: bool = True) -> None:
        """See `Store`. Opening the database has already checked its schema."""

    @override
    def partition_position(self, partition: int) -> Position | None:
        with self._translating_errors(), self._reader.begin() as connection:
            stored = connection.execute(select(POSITIONS).filter_by(kafka_partition=partition)).one_or_none()
            if stored is None:
                return None
            seen = connection.execute(select(SEEN).filter_by(kafka_partition=partition))
            lines = {line.long_client_id or line.client_id: line.filters for line in seen}
        return _position_of(stored, lines)

    @override
    def write(self, partition: int, batch: PartitionBatch) -> int:
        try:
            with self._translating_errors(), self._writer.begin() as connection:
                stored = _lock_position(connection, partition)
                if stored != batch.begins:
                    if stored == batch.position.next_offset:
                        return 0  # already written; the earlier reply was lost
                    raise StalePositionError(partition, batch.begins, stored)
                _write_position(connection, partition, batch)
                limit = QueueLimit(connection, partition, self._limits, batch.log_start)
                lost = limit.settle(batch.clients)
                if dropped := lost["queue_limit"].total():
                    of_partition = update(POSITIONS).filter_by(kafka_partition=partition)
                    connection.execute(of_partition.values(dropped=POSITIONS.c.dropped + dropped))
                lost["session_ended"] += self._write_events(connection, partition, batch.clients)
                _add_messages(connection, partition, batch, int(self._clock() * 1000))
                lost["message_expiry"] = limit.trim(batch.clients, int(self._clock() * 1000))
        except exc.IntegrityError as error:
            # A concurrent writer inserted the partition's position first.
            raise StalePositionError(partition, None, None) from error
        with self._lock:
            self.lost = self.lost + Counter({reason: counts.total() for reason, counts in lost.items()})
        for reason, counts in lost.items():
            self.drops.extend((name, reason, count) for name, count in counts.items())
        return dropped

    @override
    def release(self, partition: int, clients: Mapping[str, ClientChanges]) -> None:
        deletions = {
            client_id: ClientChanges(changes.cleared, changes.deleted)
            for client_id, changes in clients.items()
        }
        with self._translating_errors(), self._writer.begin() as connection:
            _lock_position(connection, partition)
            self._write_events(connection, partition, deletions)

    @override
    def sweep(self, partition: int, *, is_thorough: bool = False) -> None:
        with self._translating_errors():
            if is_thorough:
                self._sweeper.sweep_all(partition)
            else:
                self._sweeper.sweep_some(partition)

    @override
    def misconfiguration(self) -> str | None:
        with self._translating_errors():
            return sql_engine.misconfiguration(self._engine, self._shown_url)

    @override
    def backlogs(
        self, partition: int, client_ids: Sequence[str], max_bytes: int = PAGE_BYTES
    ) -> dict[str, ClientBacklog]:
        wanted = {"partition": partition, "clients": list(client_ids)}
        with self._translating_errors(), self._reader.begin() as connection:
            stored = connection.execute(_POSITION, {"partition": partition}).one_or_none()
            lines = {row.client_id: row.filters for row in connection.execute(_SEEN, wanted)}
            markers = connection.execute(_RECEIVED, wanted).all()
            queues = read_queues(connection, partition, client_ids, self._since_ms(), max_bytes)
            overflows = {row.client_id: overflow_of(row) for row in connection.execute(_OVERFLOWS, wanted)}
        received: defaultdict[str, set[int]] = defaultdict(set)
        for marker in markers:
            received[marker.client_id].add(marker.log_offset)
        found = {}
        for client_id in client_ids:
            key = client_key(client_id)
            seen = {client_id: lines[key]} if key in lines else {}
            position = _position_of(stored, seen) if stored else None
            messages, unread, shared = queues.get(key) or ([], (), ())
            found[client_id] = ClientBacklog(
                messages, received[key], position, overflows.get(key), unread, shared
            )
        return found

    @override
    def page(
        self, partition: int, client_id: str, start: int, max_bytes: int = PAGE_BYTES
    ) -> list[StoredMessage]:
        with self._translating_errors(), self._reader.begin() as connection:
            return read_page(connection, partition, client_id, start, max_bytes)

    @override
    def overflows(self, partition: int) -> dict[str, Overflow]:
        with self._translating_errors(), self._reader.begin() as connection:
            fields = OVERFLOWS.c
            has_rest = (
                (fields.unsettled > 0) | fields.shared_from.is_not(None) | fields.spared_below.is_not(None)
            )
            is_open = case((fields.owed_from.is_(None), has_rest), else_=fields.unsettled == 0)
            rows = connection.execute(select(OVERFLOWS).filter_by(kafka_partition=partition).where(is_open))
            return {row.long_client_id or row.client_id: overflow_of(row) for row in rows}

    @override
    def waiting(self, partition: int, client_id: str) -> WaitingCounts:
        key = {"kafka_partition": partition, "client_id": client_id}
        # As in `backlogs`, keep the timestamp out of the WHERE clause.
        has_expired = MESSAGES.c.expires_at_ms <= int(self._clock() * 1000)
        counted = case((has_expired, None), (MESSAGES.c.stored_at_ms >= self._since_ms(), 1))
        messages = select(func.count(counted)).filter_by(**key)
        received = select(func.count()).select_from(RECEIVED).filter_by(**key)
        stored = select(POSITIONS.c.next_offset).filter_by(kafka_partition=partition)
        owed = select(OVERFLOWS.c.unsettled).filter_by(**key).where(OVERFLOWS.c.owed_from.is_not(None))
        with self._translating_errors(), self._reader.begin() as connection:
            queued = (connection.scalar(messages) or 0) + (connection.scalar(owed) or 0)
            return WaitingCounts(queued, connection.scalar(received) or 0, connection.scalar(stored))

    @override
    def drop_expired(self, now: float | None = None) -> int:
        is_old = MESSAGES.c.stored_at_ms < int(self._since_ms(now))
        by_client = select(MESSAGES.c.client_id, func.count()).where(is_old).group_by(MESSAGES.c.client_id)
        with self._translating_errors(), sql_engine.begin_slow(self._writer) as connection:
            most = connection.execute(by_client.order_by(func.count().desc()).limit(2 * KEPT)).all()
            deleted = connection.execute(delete(MESSAGES).where(is_old)).rowcount if most else 0
            partitions = connection.scalars(select(BODIES.c.kafka_partition).distinct()).all()
        self.drops.extend((name, "ttl", count) for name, count in most)
        for partition in partitions:
            self.sweep(partition, is_thorough=True)
        return deleted

    @override
    def expire_overflows(self, partition: int, below: int) -> int:
        with self._translating_errors(), self._writer.begin() as connection:
            _lock_position(connection, partition)
            counts = expire_overflows(connection, partition, below)
        self.drops.extend((name, "ttl", count) for name, count in counts.items())
        return sum(counts.values())

    @override
    def counts(self) -> StoreCounts:
        of_clients = (
            select(func.count().label("messages"))
            .select_from(MESSAGES)
            .group_by(MESSAGES.c.kafka_partition, MESSAGES.c.client_id)
            .subquery()
        )
        with self._translating_errors(), sql_engine.begin_slow(self._reader) as connection:
            clients, messages = connection.execute(
                select(func.count(), func.sum(of_clients.c.messages)).select_from(of_clients)
            ).one()
            dropped = connection.scalar(select(func.sum(POSITIONS.c.dropped)))
        return StoreCounts(clients, int(messages or 0), int(dropped or 0))

    @override
    def close(self) -> None:
        self._engine.dispose()

    def _since_ms(self, now: float | None = None) -> float:
        """Messages that were stored before this are past their TTL."""
        return ((self._clock() if now is None else now) - self._limits.ttl_seconds) * 1000

    def _write_events(
        self, connection: Connection, partition: int, clients: Mapping[str, ClientChanges]
    ) -> Counter[str]:
        """Apply events in the order that `ClientChanges` requires. Counts the discarded messages by client id."""
        counted: dict[str, int] = {}
        cleared: Rows = []
        gone: Rows = []
        received: Rows = []
        for client_id, changes in clients.items():
            if changes.cleared is not None:
                if changes.counts_cleared:
                    counted[client_id] = changes.cleared
                cleared.append({"client": client_id, "offset": changes.cleared})
            gone += [{"client": client_id, "offset": offset} for offset in changes.deleted | changes.received]
            key = {"kafka_partition": partition, "client_id": client_id}
            received += [{**key, "log_offset": offset} for offset in changes.received]
        for table in (MESSAGES, RECEIVED):
            of_client = delete(table).where(
                table.c.kafka_partition == partition, table.c.client_id == bindparam("client")
            )
            _execute(connection, of_client.where(table.c.log_offset == bindparam("offset")), gone)
            if table is MESSAGES:
                discarded = count_below(connection, partition, "log_offset", counted)
            _execute(connection, of_client.where(table.c.log_offset < bindparam("offset")), cleared)
        _execute(connection, insert(RECEIVED), received)
        return discarded

    def _issued(self, _: Any, __: Any, ___: Any, parameters: Sequence[Any], ____: Any, many: bool) -> None:
        with self._lock:
            self._operations += len(parameters) if many else 1

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except exc.IntegrityError:
            raise
        except exc.SQLAlchemyError as error:
            raise StoreUnavailableError(self._shown_url, sql_engine.reason(error)) from error


def _execute(connection: Connection, statement: Any, rows: Rows) -> None:
    if rows:
        connection.execute(statement, rows)


def _add_messages(connection: Connection, partition: int, batch: PartitionBatch, now_ms: int) -> None:
    entries = Entries(batch)
    added = []
    for client_id, changes in batch.clients.items():
        common = {"kafka_partition": partition, "client_id": client_id, "stored_at_ms": now_ms}
        for offset, message in changes.added.items():
            entry, expires_at_ms = entries.of(message)
            added.append(common | entry._asdict() | {"log_offset": offset, "expires_at_ms": expires_at_ms})
    bodies = [
        {"kafka_partition": partition, "digest": name, "content": body}
        for name, body in entries.bodies.items()
    ]
    dialect: Any = sqlite if connection.dialect.name == "sqlite" else postgresql
    _execute(connection, dialect.insert(BODIES).on_conflict_do_nothing(), bodies)
    _execute(connection, insert(MESSAGES), added)


def _position_of(row: Row[Any], seen: Mapping[str, str]) -> Position:
    return Position(row.next_offset, join_repeats(row.marks, seen), row.duplicates)


def _lock_position(connection: Connection, partition: int) -> int | None:
    """Lock the partition's position until the transaction ends, and return its next offset."""
    locked = select(POSITIONS.c.next_offset).filter_by(kafka_partition=partition).with_for_update()
    next_offset: int | None = connection.scalar(locked)
    return next_offset


def _write_position(connection: Connection, partition: int, batch: PartitionBatch) -> None:
    marks, seen, unseen = batch.repeats_changes()
    values = {
        "next_offset": batch.position.next_offset,
        "marks": marks,
        "duplicates": batch.position.duplicates,
    }
    if batch.expected is not None:
        connection.execute(update(POSITIONS).filter_by(kafka_partition=partition).values(values))
    else:
        connection.execute(insert(POSITIONS).values(kafka_partition=partition, dropped=0, **values))
    of_client = delete(SEEN).filter_by(kafka_partition=partition, client_id=bindparam("client"))
    _execute(connection, of_client, [{"client": client_id} for client_id in (*seen, *unseen)])
    lines = [
        {
            "kafka_partition": partition,
            "client_id": client_id,
            "long_client_id": long_client_id(client_id),
            "filters": line,
        }
        for client_id, line in seen.items()
    ]
    _execute(connection, insert(SEEN), lines)
