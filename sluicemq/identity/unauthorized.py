"""The list of recently rejected clients, with one row per client id as the cluster names it, so one for each tenant.

Unauthenticated clients control its content and growth, so values are truncated and only the newest rows are kept.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from sqlalchemy import delete, func, select
from sqlalchemy.dialects import mysql, postgresql, sqlite
from sqlalchemy.orm import Session

from sluicemq.identity.changes import record_change
from sluicemq.identity.credentials_row import key_of
from sluicemq.identity.database import Database, delete_rows
from sluicemq.identity.models import UnauthorizedRow

TTL_SECONDS = 3 * 86_400
"""Older rows are never listed, and `record` deletes them."""
LIMIT = 10_000
"""Maximum number of rows."""
LONGEST = 256
"""Maximum characters of a name or reason."""


@dataclass(frozen=True, slots=True)
class Unauthorized:
    """A rejected client."""

    client_id: str
    address: str
    username: str | None
    reason: str
    at_ms: int
    """The last attempt, in epoch milliseconds."""
    attempts: int = 1
    """Rejections since the client was added to the list."""


class UnauthorizedClients:
    """The repository of rejected clients.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def record(self, clients: Iterable[Unauthorized]) -> None:
        """Record rejections in one transaction. Batch them for about a second, since each call writes to disk."""
        # A consistent order prevents deadlocks between gateways that record the same clients.
        ordered = sorted(((key_of(client.client_id), client) for client in clients), key=lambda pair: pair[0])
        with self._database.writing() as session:
            for key, client in ordered:
                session.execute(_upsert(session, key, client))
            session.execute(delete(UnauthorizedRow).where(UnauthorizedRow.last_at < self._oldest()))
            count = session.scalars(select(func.count()).select_from(UnauthorizedRow)).one()
            if count > LIMIT:
                oldest = (
                    select(UnauthorizedRow.client_key)
                    .order_by(UnauthorizedRow.last_at)
                    .limit(count - LIMIT)
                    .subquery()  # MySQL allows no LIMIT directly in an IN
                )
                delete_rows(
                    session, delete(UnauthorizedRow).where(UnauthorizedRow.client_key.in_(select(oldest)))
                )

    def list(self, limit: int = LIMIT) -> list[Unauthorized]:
        """The most recent entries, newest first."""
        newest = (
            select(UnauthorizedRow)
            .where(UnauthorizedRow.last_at >= self._oldest())
            .order_by(UnauthorizedRow.last_at.desc(), UnauthorizedRow.client_key)
            .limit(limit)
        )
        with self._database.reading() as session:
            return [
                Unauthorized(row.client_id, row.address, row.username, row.reason, row.last_at, row.attempts)
                for row in session.scalars(newest)
            ]

    def remove(self, client_id: str) -> bool:
        """Remove a client id; returns whether it was listed."""
        gone = delete(UnauthorizedRow).where(UnauthorizedRow.client_key == key_of(client_id))
        with self._database.writing() as session:
            was_listed = bool(delete_rows(session, gone))
        if was_listed:
            record_change(f"Removed {client_id} from the unauthorized clients", client_id=client_id)
        return was_listed

    def clear(self) -> int:
        """Empty the list; returns how many were on it."""
        with self._database.writing() as session:
            count = delete_rows(session, delete(UnauthorizedRow))
        if count:
            record_change("Cleared the list of unauthorized clients", count=count)
        return count

    def _oldest(self) -> int:
        return self._database.now_ms() - TTL_SECONDS * 1000


def _upsert(session: Session, key: str, client: Unauthorized) -> Any:
    now: dict[str, Any] = {
        "address": _truncate(client.address),
        "username": None if client.username is None else _truncate(client.username),
        "reason": _truncate(client.reason),
        "last_at": client.at_ms,
    }
    first = {"client_key": key, "client_id": _truncate(client.client_id), "attempts": client.attempts}
    again = {**now, "attempts": UnauthorizedRow.attempts + client.attempts}
    dialect = session.get_bind().dialect.name
    if dialect == "mysql":
        return mysql.insert(UnauthorizedRow).values(**first, **now).on_duplicate_key_update(again)
    insert = sqlite.insert if dialect == "sqlite" else postgresql.insert
    row = insert(UnauthorizedRow).values(**first, **now)
    return row.on_conflict_do_update(index_elements=[UnauthorizedRow.client_key], set_=again)


def _truncate(text: str) -> str:
    # PostgreSQL rejects U+0000, and no database accepts invalid UTF-8.
    plain = text.replace("\0", "�").encode(errors="replace").decode()
    return plain if len(plain) <= LONGEST else plain[: LONGEST - 1] + "…"
