"""Column types that behave alike on SQLite, PostgreSQL, MySQL and MariaDB."""

from typing import Any

from sqlalchemy import Dialect, LargeBinary, Text, TypeDecorator
from sqlalchemy.dialects import mysql
from sqlalchemy.types import TypeEngine

KEY_LENGTH = 255
"""Characters in an indexed text column."""


class ExactText(TypeDecorator[str]):
    """Unicode text that equals only the same characters. MySQL would ignore case, accents and trailing spaces."""

    impl = Text
    cache_ok = True

    def __init__(self, *, is_key: bool = False) -> None:
        """MySQL indexes only bounded text, so a key has at most `KEY_LENGTH` characters there."""
        super().__init__()
        self.is_key = is_key

    def load_dialect_impl(self, dialect: Dialect) -> TypeEngine[Any]:
        """The type in this database."""
        if not isinstance(dialect, mysql.base.MySQLDialect):
            return Text()
        collation = "utf8mb4_nopad_bin" if dialect.is_mariadb else "utf8mb4_0900_bin"
        if self.is_key:
            return mysql.VARCHAR(KEY_LENGTH, charset="utf8mb4", collation=collation)
        return mysql.LONGTEXT(charset="utf8mb4", collation=collation)


TEXT = ExactText()
KEY = ExactText(is_key=True)
BYTES = LargeBinary().with_variant(mysql.LONGBLOB(), "mysql")
"""MySQL's plain BLOB holds only 64 KiB."""
