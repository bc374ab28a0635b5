"""One plain form of credentials, audit entries, blocks and provider settings.

MySQL commits each change of a table, so every step looks at what an interrupted attempt has left.

Revision ID: 0008
"""

import json
from collections.abc import Callable
from typing import Any

import sqlalchemy as sa
from alembic import op

from sluicemq.stores.sql_types import TEXT

revision = "0008"
down_revision = "0007"
branch_labels = None
depends_on = None

_CREDENTIALS, _AUDIT = "mqtt_credentials", "audit_entry"
_LOCKED = {"password_hash": "!", "verifiers": "{}", "publish_rules": "[]", "subscribe_rules": "[]"}  # nosec B105
"""What disabled and confined credentials had in these columns. The real values were in the JSON column `disabled`."""
_YEAR_10000_MS = 253_402_300_800_000
_PAGE = 500  # rows in memory


def upgrade() -> None:
    """Convert the rows."""
    _shut_out_earlier_releases()
    if "disabled" in _table(_CREDENTIALS).c:
        _unlock_credentials()
        _finish_credentials()
    _separate_summaries()
    _remove_must_mount()
    blocks = _table("blocked_client")  # The first releases accepted expiries that cannot be shown.
    op.execute(blocks.update().where(blocks.c.expires_at >= _YEAR_10000_MS).values(expires_at=None))


def _shut_out_earlier_releases() -> None:
    """Rename a column that each of them selects with all credentials, before any row changes.

    A spooling edge may still run on this database. It would accept a plain row's password although the row is
    disabled, and might ignore its tenant. Now it finds the database unavailable: it keeps its connections, and
    refuses new logins until it is upgraded.
    """
    if "verifiers" in _table(_CREDENTIALS).c:
        op.alter_column(_CREDENTIALS, "verifiers", new_column_name="scram_verifiers", existing_type=TEXT)


def _unlock_credentials() -> None:
    if "is_enabled" not in _table(_CREDENTIALS).c:
        op.add_column(_CREDENTIALS, sa.Column("is_enabled", sa.Boolean))
    table = _table(_CREDENTIALS)
    # Before the column existed, credentials without a mount point saw all tenants.
    sees_all = table.c.mount_point.is_(None) & sa.func.coalesce(table.c.all_tenants, sa.true())
    op.execute(table.update().values(all_tenants=sees_all))
    op.execute(table.update().where(table.c.disabled.is_(None)).values(is_enabled=True))
    _fill(table, table.c.is_enabled, _unlocked)


def _unlocked(row: sa.RowMapping) -> dict[str, Any]:
    saved = json.loads(row["disabled"])
    values = {"is_enabled": saved.get("is_enabled", False)}
    for name, lock in _LOCKED.items():
        column = "scram_verifiers" if name == "verifiers" else name
        # A release that did not know `disabled` may have written the column since. That value is the newer one.
        values[column] = saved[name] if row[column] == lock else row[column]
    return values


def _finish_credentials() -> None:
    """SQLite copies the table for this, and would forget the ids of deleted rows, which must not be reused."""
    connection = op.get_bind()
    is_sqlite = connection.dialect.name == "sqlite"
    sequences = sa.table("sqlite_sequence", sa.column("name"), sa.column("seq"))
    is_own = sequences.c.name == _CREDENTIALS
    last_id = connection.scalar(sa.select(sequences.c.seq).where(is_own)) if is_sqlite else None
    with op.batch_alter_table(_CREDENTIALS, table_kwargs={"sqlite_autoincrement": True}) as table:
        table.alter_column("is_enabled", nullable=False, existing_type=sa.Boolean)
        table.alter_column("all_tenants", nullable=False, existing_type=sa.Boolean)
        table.drop_column("disabled")  # last: it shows that there is work left
    if last_id is not None:
        connection.execute(sequences.delete().where(is_own))
        connection.execute(sequences.insert().values(name=_CREDENTIALS, seq=last_id))


def _separate_summaries() -> None:
    if "summary" not in _table(_AUDIT).c:
        op.add_column(_AUDIT, sa.Column("summary", TEXT))
    table = _table(_AUDIT)
    _fill(table, table.c.summary, _with_summary)
    with op.batch_alter_table(_AUDIT) as altered:
        altered.alter_column("summary", nullable=False, existing_type=TEXT)


def _with_summary(row: sa.RowMapping) -> dict[str, Any]:
    """The sentence was among the details, as a list of one. A text of that name is a request's parameter."""
    details = json.loads(row["details"])
    summary = details.pop("summary")[0] if isinstance(details.get("summary"), list) else ""
    return {"summary": summary or row["action"], "details": json.dumps(details, ensure_ascii=False)}


def _remove_must_mount() -> None:
    table = _table("authentication_choice")
    is_jwt = table.c.part == "jwt"
    if stored := op.get_bind().scalar(sa.select(table.c.value).where(is_jwt)):
        settings = {name: value for name, value in json.loads(stored).items() if name != "must_mount"}
        op.execute(table.update().where(is_jwt).values(value=json.dumps(settings)))


def _table(name: str) -> sa.Table:
    return sa.Table(name, sa.MetaData(), autoload_with=op.get_bind())


def _fill(table: sa.Table, empty: sa.Column[Any], convert: Callable[[sa.RowMapping], dict[str, Any]]) -> None:
    """Convert the rows in which a new column is still null."""
    connection = op.get_bind()
    page = sa.select(table).where(empty.is_(None)).order_by(table.c.id).limit(_PAGE)
    update = table.update().where(table.c.id == sa.bindparam("row_id"))
    rows = connection.execute(page).mappings().all()
    while rows:
        connection.execute(update, [convert(row) | {"row_id": row["id"]} for row in rows])
        rows = connection.execute(page.where(table.c.id > rows[-1]["id"])).mappings().all()
