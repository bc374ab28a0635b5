"""The spool's SQLite file. Methods block, and are for one thread at a time."""

import os
import shutil
import sqlite3
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from edge.gateway.spool.batches import Batch
from edge.gateway.spool.errors import SpoolError, SpoolWriteError

FILE_NAME = "spool.db"
_VERSION = 1
_LOCK_WAIT = 1.0  # seconds; a process that was just killed may still hold the lock
_RESERVE_BYTES = 16 << 20  # of the disk stay free, because deleting rows needs space too
_PRAGMAS = (
    "locking_mode = EXCLUSIVE",  # held until the process ends
    "auto_vacuum = FULL",  # the file shrinks as it drains
    "journal_mode = WAL",
    "journal_size_limit = 8388608",
    "synchronous = FULL",  # fsync at every commit (I1)
    "fullfsync = ON",  # on macOS, a plain fsync does not flush the drive's cache
    "secure_delete = OFF",  # some builds would overwrite every forwarded message
)
_SCHEMA = (
    "CREATE TABLE owner (node TEXT NOT NULL)",
    "CREATE TABLE notes (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
    """CREATE TABLE batches (
        checksum INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER PRIMARY KEY, stream TEXT NOT NULL,
        booted_at_ms INTEGER NOT NULL, data BLOB NOT NULL
    )""",
    f"PRAGMA user_version = {_VERSION}",
)


class SpoolDatabase:
    """Every method raises `SpoolError`."""

    def __init__(self, directory: Path, node: str) -> None:
        """Open or create the file, and lock it."""
        self.path = directory / FILE_NAME
        with self._explained(), ExitStack() as on_error:
            if not self.path.exists():
                _create(self.path)
            self._db = sqlite3.connect(
                self.path, timeout=_LOCK_WAIT, isolation_level=None, check_same_thread=False
            )
            on_error.callback(self._db.close)
            for pragma in _PRAGMAS:
                self._db.execute(f"PRAGMA {pragma}")
            with self._db:
                self._db.execute("BEGIN EXCLUSIVE")
                self._claim(node)
            on_error.pop_all()

    def totals(self) -> tuple[int, int, int]:
        """The number of messages, their bytes, and the last sequence number."""
        with self._explained():
            query = "SELECT sum(last - first + 1), sum(length(data)), max(last) FROM batches"
            messages, size, last = self._db.execute(query).fetchone()
        return messages or 0, size or 0, last or 0

    def notes(self) -> dict[str, bytes]:
        """All notes."""
        with self._explained():
            return dict(self._db.execute("SELECT key, value FROM notes"))

    def read(self, after: int, size: int) -> list[Batch]:
        """The batches behind a sequence number, up to the one that reaches `size` bytes."""
        found = []
        query = "SELECT * FROM batches WHERE last > ? ORDER BY last"
        with self._explained(), closing(self._db.execute(query, (after,))) as rows:
            for checksum, first, last, stream, booted_at_ms, data in rows:
                found.append(batch := Batch(first, last, stream, booted_at_ms, data))
                if not isinstance(data, bytes) or zlib.crc32(data) != checksum:
                    raise SpoolError(
                        f"{batch.length} messages in the spool {self.path} are damaged. Check the disk. To continue "  # noqa: S608 - advice, not a query  # nosec B608
                        f"without them, run `DELETE FROM batches WHERE last = {batch.last}` on the file with sqlite3."
                    )
                if (size := size - len(data)) <= 0:
                    break
        return found

    def free_bytes(self) -> int:
        """How much of the disk the spool may still take."""
        with self._explained():
            # Also notices a deleted file, which SQLite would keep writing.
            disk = shutil.disk_usage(self.path)
        return disk.free - min(_RESERVE_BYTES, disk.total // 4)

    def write(self, forwarded: int, batches: Sequence[Batch], notes: Mapping[str, bytes | None]) -> None:
        """In one durable transaction, delete up to a sequence number and add the rest. It is safe to repeat."""
        try:
            with self._explained(), self._db as db:
                db.execute("BEGIN")
                db.execute("DELETE FROM batches WHERE last <= ?", (forwarded,))
                for batch in batches:
                    db.execute(
                        "REPLACE INTO batches VALUES (?, ?, ?, ?, ?, ?)", (zlib.crc32(batch.data), *batch)
                    )
                for key, value in notes.items():
                    if value is None:
                        db.execute("DELETE FROM notes WHERE key = ?", (key,))
                    else:
                        db.execute("REPLACE INTO notes VALUES (?, ?)", (key, value))
        except SpoolWriteError:
            with suppress(sqlite3.Error):
                self._db.execute("PRAGMA wal_checkpoint(RESTART)")  # the next attempt reuses the log's space
            raise

    def close(self) -> None:
        """Release the lock."""
        self._db.close()

    def _claim(self, node: str) -> None:
        if not self._db.execute("SELECT 1 FROM sqlite_master").fetchall():
            for statement in _SCHEMA:
                self._db.execute(statement)
            self._db.execute("INSERT INTO owner VALUES (?)", (node,))
        if (version := self._db.execute("PRAGMA user_version").fetchone()[0]) != _VERSION:
            raise SpoolError(
                f"{self.path} has format {version}, and this release reads spools of format {_VERSION}. "
                "Run the release that wrote it, or choose another --spool folder."
            )
        # The cluster deduplicates by node, so another node would forward some messages twice.
        if (owner := self._db.execute("SELECT max(node) FROM owner").fetchone()[0]) != node:
            raise SpoolError(
                f"The spool {self.path} belongs to node {owner}, not {node}. "
                f"Start with --node {owner}, or choose another --spool folder."
            )

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except (OSError, sqlite3.OperationalError) as error:
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_BUSY:
                raise SpoolError(
                    f"The spool {self.path} is in use by another process. Stop it, or choose another --spool folder."
                ) from None
            raise SpoolWriteError(
                f"Cannot use the spool {self.path}: {getattr(error, 'strerror', error)}. "
                "Check that its folder is writable and that the disk has free space."
            ) from None
        except sqlite3.DatabaseError as error:
            raise SpoolError(
                f"The spool {self.path} is damaged: {error}. Check the disk. Rebuild the file with sqlite3's "
                "`.recover`, or move the folder away to start without its messages."
            ) from None


def _create(path: Path) -> None:
    """An empty file that only its owner can read, and that survives a power failure together with its new folders."""
    new = [path, *(folder for folder in path.parents if not folder.exists())]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(0o600)
    for entry in new:
        descriptor = os.open(entry.parent, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
