"""Archive file access on any file system that Spark supports. Local files are also fsynced.

Calls go through the driver's JVM one at a time; a batch needs only a few.
"""

import os
import uuid
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.sql import SparkSession

_IF_ABSENT = "fs.option.create.conditional.overwrite"
"""Hadoop's option for a write with `If-None-Match: *`."""


class AlreadyExistsError(Exception):
    """The file already exists."""


@dataclass(frozen=True, slots=True)
class FoundFile:
    """A listed file; its path is relative to the folder."""

    path: str
    size: int
    modified_ms: int


class Folder:
    """A directory tree; paths are relative to its root and use `/`."""

    def __init__(self, spark: SparkSession, location: str) -> None:
        """Open a path or URI, creating the directory if needed."""
        session: Any = spark  # Hadoop file systems are only reachable through Py4J
        self._jvm = session._jvm
        configuration = session._jsc.hadoopConfiguration()
        given = self._jvm.org.apache.hadoop.fs.Path(location)
        self._files = given.getFileSystem(configuration)
        self._root = self._files.makeQualified(given)
        self._context = self._jvm.org.apache.hadoop.fs.FileContext.getFileContext(
            self._root.toUri(), configuration
        )
        # Spark expects paths without percent-encoding.
        self._text = str(self._root.toString()).rstrip("/")
        self._url = str(self._root.toUri().toString()).rstrip("/")
        scheme = self._root.toUri().getScheme()
        self._local = Path(self._root.toUri().getPath()) if scheme == "file" else None
        if self._local is not None:
            with suppress(OSError):  # Hadoop reports it below
                self._local.mkdir(
                    0o770, parents=True
                )  # a group may read, as the umask allows, but no other user
        self._files.mkdirs(self._root)

    def list(self, path: str = "") -> Iterator[FoundFile]:
        """List files recursively, unordered; a missing path yields nothing."""
        try:
            # Not `listFiles`: it looks at each local file again, and fails if that has been deleted meanwhile.
            statuses = self._files.listStatus(self._path(path))
        except Py4JJavaError as error:
            if _is(error, "FileNotFoundException"):
                return
            raise
        for status in statuses:
            relative = str(status.getPath().toString())[len(self._text) + 1 :]
            if status.isDirectory():
                yield from self.list(relative)
            else:
                yield FoundFile(relative, status.getLen(), status.getModificationTime())

    def read(self, path: str) -> str | None:
        """A file's text; None if it does not exist."""
        try:
            stream = self._files.open(self._path(path))
        except Py4JJavaError as error:
            if _is(error, "FileNotFoundException"):
                return None
            raise
        try:
            # Read in the JVM, to avoid one Py4J call per byte.
            return str(self._jvm.org.apache.commons.io.IOUtils.toString(stream, "UTF-8"))
        finally:
            stream.close()

    def create(self, path: str, text: str) -> None:
        """Create a file atomically; only one of several concurrent callers succeeds.

        Raises:
            AlreadyExistsError: The file exists.
        """
        folder, _, name = path.rpartition("/")
        temporary = f"{folder}/.{name}.{uuid.uuid4().hex}.tmp"
        if self._local is not None:
            _create_local(self._local / path, self._local / temporary, text)
            return
        if self._files.hasPathCapability(self._root, _IF_ABSENT):
            self._put_if_absent(path, text)
            return
        stream = self._files.create(self._path(temporary), True)
        stream.write(bytearray(text.encode()))
        stream.close()
        none = self._jvm.org.apache.hadoop.fs.Options.Rename.NONE
        options = self._jvm.java.lang.reflect.Array.newInstance(none.getClass(), 1)
        options[0] = none
        try:
            self._context.rename(self._path(temporary), self._path(path), options)
        except Py4JJavaError as error:
            self.delete(temporary)
            if _is(error, "FileAlreadyExistsException"):
                raise AlreadyExistsError(path) from None
            raise

    def move(self, path: str, to: str) -> None:
        """Move a file to an unused path."""
        target = self._path(to)
        self._files.mkdirs(target.getParent())
        if self._local is not None:
            # Data must be durable before a commit refers to it.
            _fsync(self._local / path)
        if not self._files.rename(self._path(path), target):
            raise OSError(f"{path} could not be moved to {to}")
        if self._local is not None:
            for parent in Path(to).parents:
                _fsync(self._local / parent)

    def sync(self) -> None:
        """Sync what others have written here, if it is local."""
        if self._local is not None:
            os.sync()

    def delete(self, path: str) -> None:
        """Delete a file or directory tree, if it exists."""
        self._files.delete(self._path(path), True)

    def delete_if_empty(self, path: str) -> None:
        """Delete a directory, unless it has entries or cannot be deleted."""
        with suppress(OSError, Py4JJavaError):
            if self._local is not None:
                # Hadoop would also delete a file that arrives after its check.
                (self._local / path).rmdir()
            else:
                self._files.delete(self._path(path), False)

    def absolute(self, path: str) -> str:
        """The absolute path, for Spark's readers and writers."""
        return f"{self._text}/{path}"

    def url(self, path: str) -> str:
        """The absolute path as a percent-encoded URL."""
        return f"{self._url}/{quote(path, safe='/=')}"

    def _put_if_absent(self, path: str, text: str) -> None:
        """On S3 a rename is a check and then a copy, so only the store itself can decide between two writers."""
        stream = self._files.createFile(self._path(path)).must(_IF_ABSENT, "true").build()
        stream.write(bytearray(text.encode()))
        try:
            stream.close()
        except Py4JJavaError as error:
            if not _is(error, "RemoteFileChangedException"):
                raise
            if self.read(path) != text:  # otherwise the client has repeated a request that had succeeded
                raise AlreadyExistsError(path) from None

    def _path(self, path: str) -> Any:
        # Built from parent and child, so that colons and spaces are not parsed as URI syntax.
        return self._jvm.org.apache.hadoop.fs.Path(self._root, path) if path else self._root


def _create_local(target: Path, temporary: Path, text: str) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    with temporary.open("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    try:
        # Unlike a rename, a hard link cannot overwrite another writer's file.
        target.hardlink_to(temporary)
    except FileExistsError:
        raise AlreadyExistsError(str(target)) from None
    finally:
        temporary.unlink()
    _fsync(target.parent)


def _fsync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _is(error: Py4JJavaError, name: str) -> bool:
    return str(error.java_exception.getClass().getSimpleName()) == name
