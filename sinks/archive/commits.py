"""The archive's commit log. Each commit lists all data files and the Kafka offsets they cover.

A commit is one file in `_spark_metadata`, in the format of Spark's file sink, so Spark readers see only committed
files. One extra entry, marked as a directory so that Spark skips it, points to a file in `_archive`. That file holds
the offsets and the superseded files, which readers may still be using.

Before data files are moved into place, they are listed in an intent file in `_archive`, so orphans can be deleted
after a crash. Files are immutable, and only one writer can take a commit number.
"""

import json
import logging
import time
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from sinks.archive.folder import Folder, FoundFile
from sluicemq.formats.archive import PARQUET_DETAILS, PARQUET_LOG

STAGING = "_staging"
"""The directory for uncommitted files; readers ignore it."""
_VERSION = "v1"
KEPT_COMMITS = 10
"""A commit must survive between a reader's listing and its read. Spark needs the last two."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class DataFile:
    """A file with rows of one hour."""

    path: str
    """Relative to the archive: `date=…/hour=…/name`."""
    size: int
    modified_ms: int

    @property
    def hour(self) -> str:
        """The file's partition directory."""
        return self.path.rpartition("/")[0]


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The archive as of one commit."""

    number: int = -1
    files: tuple[DataFile, ...] = ()
    positions: Mapping[int, int] = field(default_factory=dict)
    """Kafka partition → its next offset."""
    left_out: Mapping[str, int] = field(default_factory=dict)
    """Path of a superseded file → when it was superseded, in epoch milliseconds."""


@dataclass(frozen=True, slots=True)
class Intent:
    """Files about to be committed; they may already be in place."""

    path: str
    added: tuple[DataFile, ...]


class Commits:
    """One archive's commit log; safe for concurrent writers."""

    def __init__(self, folder: Folder, clock: Callable[[], float] = time.time) -> None:
        """`clock` returns epoch seconds."""
        self._folder = folder
        self._clock = clock
        self._logged: set[str] = set()  # deleted files stay listed until a commit forgets them
        self._newest_ms = 0
        self._newest_seen_at = time.monotonic()

    def latest(self) -> Snapshot:
        """The newest commit; an empty archive where there is none."""
        while True:
            numbers = self._numbers()
            if not numbers:
                return Snapshot()
            text = self._folder.read(_commit_path(numbers[-1]))
            if text is not None:  # otherwise it was cleaned up after the listing, and newer commits exist
                return self._decode(numbers[-1], text)

    def announce(self, added: Sequence[DataFile]) -> Intent:
        """Record the intent to move these files into place."""
        intent = Intent(f"{PARQUET_DETAILS}/{uuid.uuid4().hex}.json", tuple(added))
        paths = [file.path for file in added]
        self._folder.create(intent.path.replace(".json", ".intent"), json.dumps({"added": paths}))
        return intent

    def commit(
        self, base: Snapshot, intent: Intent, left_out: Iterable[str] = (), positions: Mapping[int, int] | None = None,
        forgotten: Iterable[str] = (),
    ) -> Snapshot:  # fmt: skip
        """Write the commit that follows `base`.

        Args:
            base: The latest commit.
            intent: The files to add.
            left_out: The files that they supersede, or that have expired.
            positions: The next offset of each partition; None keeps those of `base`.
            forgotten: Superseded files that have since been deleted.

        Raises:
            AlreadyExistsError: `base` is not the latest commit.
        """
        now = int(self._clock() * 1_000)
        gone = set(left_out)
        kept = tuple(file for file in base.files if file.path not in gone)
        waiting = {**base.left_out, **dict.fromkeys(gone, now)}
        for path in forgotten:
            waiting.pop(path, None)
        made = Snapshot(base.number + 1, kept + intent.added, dict(positions or base.positions), waiting)
        details = {"positions": made.positions, "left_out": made.left_out}
        # A retry of this intent reuses the number only if nothing was committed in between.
        details_path = intent.path.replace(".json", f"-{made.number}.json")
        self._folder.create(details_path, json.dumps(details))
        self._folder.create(_commit_path(made.number), self._encode(made, details_path))
        return made

    def withdraw(self, intent: Intent) -> None:
        """Delete an uncommitted intent and its files."""
        for file in intent.added:
            self._folder.delete(file.path)
        self._folder.delete(intent.path.replace(".json", ".intent"))

    def clean(self, grace_seconds: float, now: float | None = None) -> set[str]:
        """Delete old commits, superseded files and orphans.

        Args:
            grace_seconds: How long to keep superseded files for readers, and uncommitted files for their writer.
            now: Epoch seconds; replaces the clock.

        Returns:
            The superseded files that were deleted.
        """
        snapshot = self.latest()
        before_ms = int(((self._clock() if now is None else now) - grace_seconds) * 1_000)
        current = {file.path for file in snapshot.files}
        deleted = {path for path, at_ms in snapshot.left_out.items() if at_ms <= before_ms} - current
        for path in deleted:
            self._folder.delete(path)
        if fresh := deleted - self._logged:
            _log.info("Deleted %d replaced or expired files", len(fresh))
        self._logged = deleted
        for hour in {path.rpartition("/")[0] for path in deleted} - {file.hour for file in snapshot.files}:
            self._folder.delete_if_empty(hour)
            self._folder.delete_if_empty(hour.partition("/")[0])
        for number in self._numbers()[:-KEPT_COMMITS]:
            self._folder.delete(_commit_path(number))
        kept = set(self._numbers())
        listed = [*self._folder.list(PARQUET_DETAILS), *self._folder.list(STAGING)]
        # If the file system's clock is behind, the files of a running batch look abandoned by any other.
        before_ms = min(before_ms, self._file_system_ms(listed) - int(grace_seconds * 1_000))
        for found in listed:
            if found.modified_ms > before_ms or _number_of(found.path) in kept:
                continue
            if found.path.endswith(".intent"):
                announced = json.loads(self._folder.read(found.path) or "{}").get("added", [])
                for path in set(announced) - current - set(snapshot.left_out):
                    _log.info("Deleting %s, which is not in the archive's commit", path)
                    self._folder.delete(path)
            elif found.path.endswith(".parquet"):
                _log.info("Deleting %s, which was never committed", found.path)
            self._folder.delete(found.path)
        return deleted

    def _file_system_ms(self, listed: Sequence[FoundFile]) -> int:
        """A time that the file system's clock has reached: that of the newest file, plus how long it has been known."""
        if (newest_ms := max((found.modified_ms for found in listed), default=0)) != self._newest_ms:
            self._newest_ms = newest_ms
            self._newest_seen_at = time.monotonic()
        return newest_ms + int((time.monotonic() - self._newest_seen_at) * 1_000)

    def _numbers(self) -> list[int]:
        names = (found.path.rpartition("/")[2].partition(".") for found in self._folder.list(PARQUET_LOG))
        return sorted(int(number) for number, _, kind in names if kind == "compact" and number.isdecimal())

    def _encode(self, snapshot: Snapshot, details_path: str) -> str:
        entries = [self._entry(details_path, 0, 0, is_folder=True)]
        entries += [self._entry(file.path, file.size, file.modified_ms) for file in snapshot.files]
        return "\n".join([_VERSION, *entries])

    def _entry(self, path: str, size: int, modified_ms: int, *, is_folder: bool = False) -> str:
        entry = {
            "path": self._folder.url(path),
            "size": size,
            "isDir": is_folder,
            "modificationTime": modified_ms,
            "blockReplication": 1,
            "blockSize": 128 << 20,
            "action": "add",
        }
        return json.dumps(entry)

    def _decode(self, number: int, text: str) -> Snapshot:
        details: dict[str, Any] = json.loads(self._folder.read(self._details_path(text)) or "{}")
        entries = [json.loads(line) for line in text.splitlines()[1:]]
        # Use path suffixes: a relocated archive lists its old location until the next commit.
        files = tuple(
            DataFile("/".join(entry["path"].split("/")[-3:]), entry["size"], entry["modificationTime"])
            for entry in entries
            if not entry["isDir"]
        )
        positions = {int(partition): offset for partition, offset in details["positions"].items()}
        return Snapshot(number, files, positions, details["left_out"])

    def _details_path(self, text: str) -> str:
        first = json.loads(text.splitlines()[1])
        return f"{PARQUET_DETAILS}/{first['path'].rpartition('/')[2]}"


def _commit_path(number: int) -> str:
    return f"{PARQUET_LOG}/{number}.compact"


def _number_of(details_path: str) -> int | None:
    """The commit number of a details file; None for other files."""
    number = details_path.removesuffix(".json").rpartition("-")[2]
    return int(number) if details_path.endswith(".json") and number.isdecimal() else None
