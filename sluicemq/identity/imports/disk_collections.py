"""A dictionary and a list that move to a temporary file as they grow, so that an import needs constant memory.

Each is a temporary SQLite database with a cache of 2 MiB. SQLite creates the file for its owner only and unlinks it at
once, so it ends with the process. Values are pickled: nothing but this process can have written them.
"""

import pickle  # nosec B403
import sqlite3
import weakref
from collections.abc import Iterable, Iterator, MutableMapping, Sequence
from typing import Any, Self

from sluicemq.identity.errors import DatabaseUnavailableError


class DiskDict[Value](MutableMapping[str, Value]):
    """Keeps the order of insertion. A value that is read is a copy: assign it again to change it.

    Every method raises `DatabaseUnavailableError` if the temporary file cannot be written.
    """

    def __init__(self, items: Iterable[tuple[str, Value]] = ()) -> None:
        self._connection = sqlite3.connect("", check_same_thread=False)
        weakref.finalize(self, self._connection.close)
        self._run("PRAGMA journal_mode = OFF")
        self._run("CREATE TABLE item (key TEXT UNIQUE, value BLOB)")
        self.update(items)

    def __getitem__(self, key: str) -> Value:
        row = self._run("SELECT value FROM item WHERE key = ?", key).fetchone()
        if row is None:
            raise KeyError(key)
        value: Value = pickle.loads(row[0])  # noqa: S301 # nosec B301
        return value

    def __setitem__(self, key: str, value: Value) -> None:
        upsert = "INSERT INTO item VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value"
        self._run(upsert, key, pickle.dumps(value))

    def __delitem__(self, key: str) -> None:
        if not self._run("DELETE FROM item WHERE key = ?", key).rowcount:
            raise KeyError(key)

    def __contains__(self, key: object) -> bool:
        return self._run("SELECT 1 FROM item WHERE key = ?", key).fetchone() is not None

    def __iter__(self) -> Iterator[str]:
        for (key,) in self._run("SELECT key FROM item ORDER BY rowid"):
            yield key

    def __len__(self) -> int:
        return int(self._run("SELECT count(*) FROM item").fetchone()[0])

    def _run(self, statement: str, *parameters: object) -> sqlite3.Cursor:
        try:
            return self._connection.execute(statement, parameters)
        except sqlite3.OperationalError as error:
            raise DatabaseUnavailableError(
                "$TMPDIR", f"{error}; set TMPDIR to a writable folder with room for the import"
            ) from None


class DiskList[Value](Sequence[Value]):
    """A list that only grows. It equals a `list` with the same items."""

    def __init__(self) -> None:
        self._items: DiskDict[Value] = DiskDict()
        self._length = 0

    def append(self, value: Value) -> None:
        """Add an item at the end."""
        self._items[str(self._length)] = value
        self._length += 1

    def __iadd__(self, values: Iterable[Value]) -> Self:
        for value in values:
            self.append(value)
        return self

    def __getitem__(self, index: int | slice) -> Any:
        found = range(self._length)[index]
        return self._items[str(found)] if isinstance(found, int) else [self[index] for index in found]

    def __len__(self) -> int:
        return self._length

    def __eq__(self, other: object) -> bool:
        return isinstance(other, list | DiskList) and list(self) == list(other)

    __hash__ = None  # type: ignore[assignment]
