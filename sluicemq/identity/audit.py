"""The audit trail: administrators' logins, and what they changed. Callers must pass no secret."""

import json
import math
import re
import secrets
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass
from typing import Any

from sqlalchemy import ColumnElement, func, or_, select

from sluicemq.identity.changes import MOST_ITEMS
from sluicemq.identity.database import BATCH_ROWS, Database
from sluicemq.identity.expiry import delete_expired
from sluicemq.identity.models import AuditRow

DEFAULT_DAYS = 365.0
CLI, API, CONSOLE = "cli", "api", "console"
_LONGEST = 1_000
"""Characters of one value."""
# Whole words: a URL cut before its @ would keep its login.
_FIRST_WORDS = re.compile(rf"(?s).{{0,{_LONGEST}}}\S*")
_AFTER_SCHEME = re.compile(r"(?<=://)\S+")


@dataclass(frozen=True, slots=True)
class AuditEntry:
    """One login or change."""

    at_ms: int
    user: str
    """An administration user, or for a command the operating system's user."""
    source: str
    """`cli`, `api` or `console`."""
    address: str
    """The caller's IP address, or for a command its host name."""
    action: str
    """A command, or an HTTP method and route."""
    details: dict[str, Any]
    summary: str
    """What happened, as a sentence, or else the action."""


class AuditTrail:
    """Blocking. Every method raises `DatabaseUnavailableError` if the database is unavailable."""

    def __init__(self, database: Database, days: float = DEFAULT_DAYS) -> None:
        """Each entry is kept for the `days` of its writer, so a forgotten setting deletes no others early."""
        self._database = database
        self._retention_ms = round(days * 86_400_000)

    def record(
        self, user: str, source: str, address: str, action: str, details: Mapping[str, Any], summary: str = ""
    ) -> None:
        """Add an entry, and delete some expired ones."""
        now_ms = self._database.now_ms()
        row = AuditRow(
            id=f"{time.time_ns():020}{secrets.token_hex(6)}",
            at=now_ms,
            user_name=_storable(user),
            source=source,
            address=_storable(address),
            action=action,
            details=json.dumps(_bounded(details), ensure_ascii=False),
            summary=_bounded(summary) or action,
        )
        with self._database.writing() as session:
            # By a clock that is behind, the entry could have expired already.
            newest_ms = session.scalar(select(AuditRow.at).order_by(AuditRow.id.desc()).limit(1))
            row.expires_at = max(now_ms, newest_ms or 0) + self._retention_ms
            delete_expired(session, AuditRow.id, AuditRow.at, AuditRow.expires_at, now_ms)
            session.add(row)

    def count(self, search: str = "") -> int:
        """The number of entries that contain a text."""
        with self._database.reading() as session:
            return session.scalars(
                select(func.count()).select_from(AuditRow).where(self._matching(search))
            ).one()

    def entries(self, search: str = "", offset: int = 0, limit: int | None = None) -> Iterator[AuditEntry]:
        """The entries that contain a text, newest first."""
        newest = select(AuditRow).where(self._matching(search)).order_by(AuditRow.id.desc())
        with self._database.reading() as session:
            for row in session.scalars(
                newest.offset(offset).limit(limit).execution_options(yield_per=BATCH_ROWS)
            ):
                details = json.loads(row.details)
                yield AuditEntry(
                    row.at, row.user_name, row.source, row.address, row.action, details, row.summary
                )

    def _matching(self, search: str) -> ColumnElement[bool]:
        columns = (AuditRow.user_name, AuditRow.address, AuditRow.action, AuditRow.details, AuditRow.summary)
        contains = or_(*(column.icontains(_storable(search), autoescape=True) for column in columns))
        return (AuditRow.expires_at > self._database.now_ms()) & contains


def _bounded(value: Any) -> Any:
    """A value for JSON, of limited size. A URL loses its login and its options, where secrets may be."""
    if is_dataclass(value):
        value = {field.name: getattr(value, field.name) for field in fields(value) if field.repr}
    if isinstance(value, Mapping):
        return {_storable(str(name)): _bounded(inner) for name, inner in list(value.items())[:MOST_ITEMS]}
    if isinstance(value, list | tuple):
        more = [f"… {len(value) - MOST_ITEMS} more"] if len(value) > MOST_ITEMS else []
        return [_bounded(inner) for inner in value[:MOST_ITEMS]] + more
    if value is None or isinstance(value, int) or (isinstance(value, float) and math.isfinite(value)):
        return value
    text = str(value)
    start = next(_FIRST_WORDS.finditer(text))[0]
    return _storable(_AFTER_SCHEME.sub(_location, start) + ("" if start == text else "…"))


def _location(url: re.Match[str]) -> str:
    login, _, location = url[0].rpartition("@")
    # After a ?, the @ may end a password or be inside an option, so neither side is safe to show.
    return "…" if "?" in login else location.partition("?")[0]


def _storable(text: str) -> str:
    # PostgreSQL rejects U+0000, and no database accepts invalid UTF-8.
    plain = text.replace("\0", "�").encode(errors="replace").decode()
    return plain if len(plain) <= _LONGEST else plain[: _LONGEST - 1] + "…"
