"""Blocked clients in the database."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from itertools import islice
from typing import Any

from sqlalchemy import Row, delete, insert, select

from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.changes import MOST_ITEMS, record_change
from sluicemq.identity.credentials_row import key_of
from sluicemq.identity.database import BATCH_ROWS, Database, Group, delete_rows
from sluicemq.identity.errors import EntryNotFoundError
from sluicemq.identity.models import BlockedRow


class BlockedClients:
    """The repository of blocked clients.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def list(self) -> list[Block]:
        """All entries, including expired ones, sorted by subject and value."""
        return list(self.scan())

    def scan(self) -> Iterator[Block]:
        """Yield the entries of `list` in constant memory."""
        query = select(*BlockedRow.__table__.columns).order_by(BlockedRow.subject, BlockedRow.value)
        with (
            self._database.read_connection() as connection,
            connection.execute(query.execution_options(yield_per=BATCH_ROWS)) as rows,
        ):
            yield from map(_read, rows)

    def add(self, block: Block) -> Sequence[str]:
        """`put` one entry, and return the warnings for whoever has asked for it."""
        block = block.checked()
        now_ms = self._database.now_ms()
        warnings = block.warnings(now_ms)
        with self._database.reading() as session:
            earlier = session.get(BlockedRow, _key(block))
            if earlier is not None and block.shortens(_read(earlier), now_ms):
                warnings.append(f"{_named(block)} was blocked for longer, and this block replaces that one")
        self.put([block])
        return warnings

    def put(self, blocks: Iterable[Block]) -> None:
        """Store entries atomically, replacing those with the same subject, value and tenant.

        Raises:
            InvalidError: An entry is invalid.
        """
        remaining = iter(blocks)
        count = 0
        first: list[Block] = []
        now = self._database.now_ms()
        with self._database.changing(Group.BLOCKED) as (session, _):
            while checked := [block.checked() for block in islice(remaining, BATCH_ROWS)]:
                count += len(checked)
                first = first or checked[:MOST_ITEMS]
                batch = {_key(block): block for block in checked}
                session.execute(delete(BlockedRow).where(BlockedRow.entry_key.in_(list(batch))))
                rows = [
                    {
                        "entry_key": key,
                        "created_at": now,
                        "subject": block.subject,
                        "value": block.value,
                        "is_pattern": block.is_pattern,
                        "reason": block.reason,
                        "expires_at": block.expires_at_ms,
                        "mount_point": block.mount_point,
                    }
                    for key, block in batch.items()
                ]
                session.connection().execute(insert(BlockedRow), rows)
        if count == 1:
            record_change(f"Blocked {_named(first[0])}", **asdict(first[0]))
        elif count:
            record_change(f"Stored {count:,} blocks", count=count, blocks=first)

    def remove(self, block: Block) -> None:
        """Remove an entry; the reason and expiry of `block` are ignored.

        Raises:
            InvalidError: The value is invalid.
            EntryNotFoundError: The entry does not exist.
        """
        with self._database.changing(Group.BLOCKED) as (session, _):
            gone = delete(BlockedRow).where(BlockedRow.entry_key == _key(block.normalized()))
            if not delete_rows(session, gone):
                raise EntryNotFoundError(
                    f"{block.value!r} is not blocked by {block.subject}{' pattern' if block.is_pattern else ''}"
                    f"{block.scope}: see `sluicemq blocked list`"
                )
        block = block.normalized()
        record_change(
            f"Unblocked {_named(block)}",
            subject=block.subject,
            value=block.value,
            is_pattern=block.is_pattern,
            mount_point=block.mount_point,
        )

    def drop_expired(self) -> int:
        """Delete expired entries and return their count. Access does not change, so neither does the revision."""
        with self._database.writing() as session:
            is_expired = BlockedRow.expires_at <= self._database.now_ms()
            rows = session.scalars(select(BlockedRow).where(is_expired).limit(MOST_ITEMS))
            first = [_read(row) for row in rows]
            count = delete_rows(session, delete(BlockedRow).where(is_expired))
        if count:
            record_change("Removed the expired blocks", count=count, blocks=first)
        return count


def _named(block: Block) -> str:
    return f"the {block.subject}{' pattern' if block.is_pattern else ''} {block.value}{block.scope}"


def _read(row: BlockedRow | Row[Any]) -> Block:
    return Block(Subject(row.subject), row.value, row.is_pattern, row.reason, row.expires_at, row.mount_point)


def _key(block: Block) -> str:
    scope = () if block.mount_point is None else (block.mount_point,)
    return key_of(block.subject, block.value, block.is_pattern, *scope)
