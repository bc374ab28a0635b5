"""Trims the SQL store's full queues, and keeps their overflows (`sluicemq.contracts.overflow`).

Each client has its own statements, which take the primary key even with stale statistics. Counting 500 clients in one
statement can make PostgreSQL scan the whole table (measured: 49 s for one batch).
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    Connection,
    FromClause,
    Integer,
    Row,
    Select,
    Text,
    bindparam,
    case,
    cast,
    delete,
    func,
    literal,
    null,
    select,
    union,
    update,
)
from sqlalchemy.dialects import postgresql, sqlite

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import ClientChanges
from sluicemq.stores.client_keys import long_client_id
from sluicemq.stores.expiry import SOON_MS
from sluicemq.stores.port import Limits
from sluicemq.stores.sql_counts import count_below
from sluicemq.stores.stored_headers import shared_marker
from sluicemq.stores.tables import MESSAGES, OVERFLOWS, RECEIVED

_PER_READ = 500  # clients; SQLite limits the parameters of a statement


def overflow_of(row: Row[Any]) -> Overflow:
    """A row of `OVERFLOWS`."""
    return Overflow(
        row.first_offset,
        row.last_offset,
        row.total,
        row.unsettled,
        row.shared_from,
        row.owed_from,
        row.spared_below,
    )


def expire_overflows(connection: Connection, partition: int, below: int) -> dict[str, int]:
    """See `Store`. The counts are by client id."""
    owes_old = (OVERFLOWS.c.kafka_partition == partition) & (OVERFLOWS.c.owed_from < below)
    is_old = owes_old & (OVERFLOWS.c.last_offset < below)
    rows = connection.execute(select(OVERFLOWS).where(is_old)).all()
    connection.execute(update(OVERFLOWS).where(is_old).values(unsettled=0, shared_from=None, owed_from=None))
    connection.execute(update(OVERFLOWS).where(owes_old).values(owed_from=below))
    return {row.long_client_id or row.client_id: row.unsettled for row in rows}


def _client(client_id: str) -> dict[str, Any]:
    """The parameters of a statement for one client."""
    return {"client": client_id, "long": long_client_id(client_id), "marker": shared_marker(client_id)}


class QueueLimit:
    """For one batch, in its transaction: `settle` before the batch's changes are written, and `trim` afterwards."""

    def __init__(self, connection: Connection, partition: int, limits: Limits, log_start: int) -> None:
        self._connection = connection
        self._partition = partition
        self._is_cache = limits.messages is None
        self._messages = limits.messages or limits.cached
        self._log_start = log_start

    def settle(self, clients: Mapping[str, ClientChanges]) -> defaultdict[str, Counter[str]]:
        """Apply the events to the overflows. Returns how many messages are lost, by reason and client id."""
        lost = defaultdict[str, Counter[str]](Counter)
        over = []
        changed = []
        for client_id, overflow in self._overflows(
            [name for name, client_changes in clients.items() if client_changes.has_events]
        ):
            changes = clients[client_id]
            offsets = changes.deleted | changes.received
            mark = changes.settlement.dropped
            after_mark = {offset for offset in offsets if offset > mark.last}
            later = self._count_trimmed(client_id, overflow, after_mark)
            finished = later + self._count_trimmed(client_id, overflow, offsets - after_mark)
            if changes.cleared is None:
                rest, count = overflow.settled(finished, changes.settlement, later)
            else:  # Its owner has acknowledged the shared messages that have returned to their groups.
                ended = overflow.settled(finished, changes.settlement._replace(dropped=overflow.mark))
                rest = None
                count = ended[1]
            if count and (reason := _reason_of_loss(overflow, changes)):
                lost[reason][client_id] = count
            if rest is None:
                over.append({"client": client_id})
            elif rest != overflow:
                fields = {
                    "first_offset": rest.first,
                    "unsettled": rest.unsettled,
                    "shared_from": rest.shared_from,
                    "owed_from": rest.owed_from,
                    "spared_below": rest.spared_below,
                }
                changed.append({"client": client_id, **fields})
        if over:
            self._connection.execute(delete(OVERFLOWS).where(self._of_client(OVERFLOWS)), over)
        if changed:
            self._connection.execute(update(OVERFLOWS).where(self._of_client(OVERFLOWS)), changed)
        return lost

    def trim(self, changes: Mapping[str, ClientChanges], now_ms: int) -> Counter[str]:
        """Shorten the changed queues. Returns how many expired messages that has deleted, by client id."""
        if skipped := [
            _client(name) | {"below": client_changes.trim_below}
            for name, client_changes in changes.items()
            if client_changes.trim_below
        ]:
            self._move_to_overflow(MESSAGES.c.log_offset < bindparam("below"), skipped)
        clients = [_client(name) for name, client_changes in changes.items() if client_changes.added]
        if not clients:
            return Counter()
        if self._is_cache:
            is_logged = self._is_excess_among(lambda own: own.c.log_offset >= self._log_start, "log_offset")
            self._move_to_overflow(is_logged, clients)
            return Counter()
        expired = Counter[str]()
        expiring = select(MESSAGES.c.log_offset).filter_by(kafka_partition=self._partition)
        if self._connection.scalar(select(expiring.where(MESSAGES.c.expires_at_ms.is_not(None)).exists())):
            expired = self._delete_expired([client["client"] for client in clients], now_ms)
            self._move_to_overflow(self._is_expiring_excess(now_ms + SOON_MS), clients)
        self._move_to_overflow(self._is_old_excess(), clients, self._log_start)
        return expired

    def _delete_expired(self, clients: Iterable[str], now_ms: int) -> Counter[str]:
        def count(names: Iterable[str]) -> Counter[str]:
            bounds = dict.fromkeys(names, now_ms + 1)
            return count_below(self._connection, self._partition, "expires_at_ms", bounds)

        before = count(clients)
        if before and self._delete(self._is_expiring_excess(now_ms), list(map(_client, before))):
            return before - count(before)
        return Counter()

    def _overflows(self, clients: Sequence[str]) -> Iterator[tuple[str, Overflow]]:
        of_partition = select(OVERFLOWS).filter_by(kafka_partition=self._partition)
        if not clients or not self._connection.scalar(select(of_partition.exists())):
            return
        for start in range(0, len(clients), _PER_READ):
            some = of_partition.where(OVERFLOWS.c.client_id.in_(clients[start : start + _PER_READ]))
            rows = self._connection.execute(some).all()
            yield from ((row.long_client_id or row.client_id, overflow_of(row)) for row in rows)

    def _count_trimmed(self, client_id: str, overflow: Overflow, offsets: set[int]) -> int:
        """How many of the offsets lie within the overflow, and are neither messages nor PUBREC marks."""
        within = {at for at in offsets if at in overflow.offsets}
        if not within:
            return 0
        stored = (
            select(table.c.log_offset).where(
                self._of_client(table), table.c.log_offset.between(min(within), max(within))
            )
            for table in (MESSAGES, RECEIVED)
        )
        return len(within.difference(self._connection.scalars(union(*stored), {"client": client_id})))

    def _move_to_overflow(
        self, is_excess: ColumnElement[bool], clients: list[dict[str, Any]], spared_below: int = 0
    ) -> None:
        offset = MESSAGES.c.log_offset
        is_shared = MESSAGES.c.headers.contains(bindparam("marker", type_=Text))
        is_moved = offset >= spared_below
        moved = func.count(case((is_moved, 1)))
        excess = (
            select(
                literal(self._partition, Integer),
                MESSAGES.c.client_id,
                bindparam("long", type_=Text),
                func.min(offset),
                func.max(offset),
                moved,
                moved,
                func.min(case((is_shared, offset))),
                func.min(offset) if self._is_cache else cast(null(), BigInteger),
                func.max(case((~is_moved, offset))) + 1,
            )
            .where(self._of_client(MESSAGES), is_excess)
            .group_by(MESSAGES.c.client_id)
        )
        dialect: Any = sqlite if self._connection.dialect.name == "sqlite" else postgresql
        adding = dialect.insert(OVERFLOWS).from_select(list(OVERFLOWS.c), excess)
        old = OVERFLOWS.c
        new = adding.excluded
        merged = {
            "first_offset": _lower(old.first_offset, new.first_offset),
            "last_offset": case((new.last_offset > old.last_offset, new.last_offset), else_=old.last_offset),
            "total": old.total + new.total,
            "unsettled": old.unsettled + new.unsettled,
            "shared_from": _lower(old.shared_from, new.shared_from),
            "owed_from": _lower(old.owed_from, new.owed_from) if self._is_cache else null(),
            "spared_below": func.coalesce(new.spared_below, old.spared_below),
        }
        statement = adding.on_conflict_do_update(index_elements=list(OVERFLOWS.primary_key), set_=merged)
        if self._connection.execute(statement.execution_options(preserve_rowcount=True), clients).rowcount:
            self._delete(is_excess & is_moved, clients)

    def _delete(self, is_excess: ColumnElement[bool], clients: list[dict[str, Any]]) -> int:
        statement = delete(MESSAGES).where(self._of_client(MESSAGES), is_excess)
        return self._connection.execute(statement, clients).rowcount

    def _is_old_excess(self) -> ColumnElement[bool]:
        own = MESSAGES.alias()
        oldest_kept = (
            select(own.c.log_offset)
            .where(self._of_client(own))
            .order_by(own.c.kafka_partition.desc(), own.c.client_id.desc(), own.c.log_offset.desc())
            .offset(self._messages - 1)
            .limit(1)
            .scalar_subquery()
        )
        return MESSAGES.c.log_offset < oldest_kept

    def _is_expiring_excess(self, until_ms: int) -> ColumnElement[bool]:
        """A client's messages that expire by then, the earliest first, until the rest is within the limit."""
        return self._is_excess_among(
            lambda own: own.c.expires_at_ms <= until_ms, "expires_at_ms", "log_offset"
        )

    def _is_excess_among(
        self, is_eligible: Callable[[FromClause], ColumnElement[bool]], *order: str
    ) -> ColumnElement[bool]:
        """A client's first eligible messages in the order of some columns, until the rest fits."""

        def eligible() -> Select[Any]:
            own = MESSAGES.alias()
            found = select(own.c.log_offset).where(self._of_client(own), is_eligible(own))
            return found.order_by(*(own.c[name] for name in order))

        queue = MESSAGES.alias()
        beyond = select(queue.c.log_offset).where(self._of_client(queue)).offset(self._messages).subquery()
        # Only a queue that has such a message is counted.
        excess = case(
            (eligible().exists(), select(func.count()).select_from(beyond).scalar_subquery()), else_=0
        )
        return MESSAGES.c.log_offset.in_(eligible().limit(select(excess).scalar_subquery()))

    def _of_client(self, table: FromClause) -> ColumnElement[bool]:
        return (table.c.kafka_partition == self._partition) & (table.c.client_id == bindparam("client"))


def _lower(old: ColumnElement[int], new: ColumnElement[int]) -> ColumnElement[int]:
    """Either may be null."""
    return case((new < old, new), else_=func.coalesce(old, new))


def _reason_of_loss(overflow: Overflow, changes: ClientChanges) -> str | None:
    """Why the messages that these changes settle are lost; None if they are not counted."""
    if overflow.owed_from is None:
        return "queue_limit"
    if changes.cleared is not None:
        return "session_ended" if changes.counts_cleared else None
    return "ttl" if overflow.first < overflow.owed_from else None
