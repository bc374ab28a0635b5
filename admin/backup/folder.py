"""A backup's folder: gzipped JSON lines, and a manifest that is written last and has their checksums."""

import gzip
import hashlib
import os
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedWriter
from pathlib import Path
from typing import BinaryIO

import msgspec

from admin.backup.entries import Entry, Row
from admin.errors import AdminError, UsageError
from sluicemq.contracts.tenant_record import TenantLimits

FORMAT = 1
IDENTITY, DELAYED, INBOX, GROUPS, SESSIONS, RETAINED = PARTS = (
    "identity",
    "delayed",
    "inbox",
    "groups",
    "sessions",
    "retained",
)
_MANIFEST = "manifest.json"
_PROGRESS_SECONDS = 2.0

Notify = Callable[[str], None]


class File(msgspec.Struct):
    """One part's file."""

    sha256: str
    counts: dict[str, int]
    """Its entries, by type."""
    tables: dict[str, int] | None = None
    """Its rows, by table; None in a backup of an earlier release."""


class Manifest(msgspec.Struct):
    """What a backup is of, and its files by part."""

    format: int
    id: str
    created_at_ms: int
    is_exact: bool
    """Whether no node was running, and nothing was in transit."""
    ordering_rules: list[str]
    max_packet_size: int
    settings: dict[str, str]
    """The recorded settings that decide a client's type."""
    files: dict[str, File]
    tenant_limits: dict[str, TenantLimits] = {}
    """By mount point."""
    identity_revision: str | None = None
    """That of the identity database's rows; None in a backup of an earlier release."""
    integration_positions: dict[str, str] = {}
    """Those of the Kafka integrations, as JSON by name."""


class _Checked(msgspec.Struct):
    """The outer form of the manifest, which no format changes."""

    format: int
    sha256: str = ""
    manifest: msgspec.Raw = msgspec.Raw()


class Writer:
    """Writes a new backup. Only its owner can read the folder and the files."""

    def __init__(self, path: Path, notify: Notify) -> None:
        """Raises `UsageError` unless the folder is new or empty."""
        self.path = path
        self._notify = notify
        self.files: dict[str, File] = {}
        self._unfinished: list[Path] = []
        with _file_errors():
            path.mkdir(0o700, parents=True, exist_ok=True)
            if any(path.iterdir()):
                what = "has a backup" if (path / _MANIFEST).exists() else "is not empty"
                raise UsageError(f"{path} {what}: give a new or empty folder.")
            path.chmod(0o700)

    def write(self, part: str, entries: Iterable[Entry]) -> None:
        """Write a part's file."""
        path = _file(self.path, part)
        encoder = msgspec.json.Encoder()
        counts = dict[str, int]()
        tables: dict[str, int] = {}
        with _private_file(path) as file, BufferedWriter(gzip.GzipFile("", "wb", 1, file), 1 << 20) as lines:
            self._unfinished.append(path)
            for entry in _with_progress(entries, f"Saving {part}", None, self._notify):
                kind = str(entry.__struct_config__.tag)
                if isinstance(entry, Row):
                    tables[entry.table] = tables.get(entry.table, 0) + 1
                counts[kind] = counts.get(kind, 0) + 1
                lines.write(encoder.encode(entry) + b"\n")
        self.files[part] = File(_sha256(path), counts, tables)

    def finish(self, manifest: Manifest) -> None:
        """Make the backup whole."""
        text = msgspec.json.encode(manifest)
        checked = _Checked(FORMAT, hashlib.sha256(text).hexdigest(), msgspec.Raw(text))
        temporary = self.path / f"{_MANIFEST}.new"
        with _private_file(temporary) as file:
            self._unfinished.append(temporary)
            file.write(msgspec.json.encode(checked))
        with _file_errors():
            temporary.rename(self.path / _MANIFEST)
            self._unfinished.clear()
            descriptor = os.open(self.path, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)

    def close(self) -> None:
        """Delete the files of an unfinished backup, so that the next attempt can use the folder."""
        for path in self._unfinished:
            with suppress(OSError):  # the cause of the failure matters more
                path.unlink()


class Reader:
    """Reads a backup, after checking all of it."""

    def __init__(self, path: Path, notify: Notify) -> None:
        """Raises `AdminError` if it is incomplete, damaged or of a newer format."""
        self._path = path
        self._notify = notify
        if not path.is_dir():
            raise UsageError(f"{path} is not a folder: give the folder that `sluicemq backup` wrote.")
        if not (path / _MANIFEST).is_file():
            raise AdminError(
                f"{path} has no {_MANIFEST}, so it is no backup or was interrupted: use another."
            )
        self.manifest = self._read_manifest()
        for part, file in self.manifest.files.items():
            if (
                part not in PARTS
                or not _file(path, part).is_file()
                or _sha256(_file(path, part)) != file.sha256
            ):
                raise self._damaged(_file(path, part).name)

    def entries(self, part: str) -> Iterator[Entry]:
        """A part's entries; none if it was not saved."""
        if (file := self.manifest.files.get(part)) is not None:
            decoder = msgspec.json.Decoder(Entry)
            with _file_errors(), gzip.open(_file(self._path, part)) as lines:
                total = sum(file.counts.values())
                yield from _with_progress(
                    map(decoder.decode, lines), f"Restoring {part}", total, self._notify
                )

    def _read_manifest(self) -> Manifest:
        try:
            with _file_errors():
                checked = msgspec.json.decode((self._path / _MANIFEST).read_bytes(), type=_Checked)
            if checked.format > FORMAT:
                raise AdminError(
                    f"{self._path} has format {checked.format}, and this version reads up to {FORMAT}:"
                    " upgrade SluiceMQ."
                )
            if hashlib.sha256(checked.manifest).hexdigest() != checked.sha256:
                raise self._damaged(_MANIFEST)
            return msgspec.json.decode(checked.manifest, type=Manifest)
        except msgspec.DecodeError, UnicodeDecodeError:
            raise self._damaged(_MANIFEST) from None

    def _damaged(self, name: str) -> AdminError:
        return AdminError(f"{self._path} is damaged: {name} is missing or has changed. Use another copy.")


def _file(folder: Path, part: str) -> Path:
    return folder / f"{part}.jsonl.gz"


def _sha256(path: Path) -> str:
    with _file_errors(), path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def _private_file(path: Path) -> Iterator[BinaryIO]:
    with _file_errors(path), open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        yield file
        file.flush()
        os.fsync(file.fileno())


@contextmanager
def _file_errors(path: Path | None = None) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise AdminError(f"Cannot use {error.filename or path or 'the backup'}: {error.strerror}.") from error


def _with_progress[T](entries: Iterable[T], what: str, total: int | None, notify: Notify) -> Iterator[T]:
    due = time.monotonic() + _PROGRESS_SECONDS
    for count, entry in enumerate(entries, 1):
        yield entry
        if count % 256 == 0 and time.monotonic() > due:
            due = time.monotonic() + _PROGRESS_SECONDS
            notify(f"{what}: {count:,}{f' of {total:,}' if total else ''} entries")
