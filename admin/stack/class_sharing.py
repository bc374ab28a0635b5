"""Where a JVM's class archive is, and the options to use or write it. `class_archives` creates the archives."""

import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from admin.stack.java import find_java
from sluicemq.configuration.cache_folder import home

MAKING_VARIABLE = "SLUICEMQ_MAKE_CLASS_ARCHIVE"
"""Names the component whose JVM writes its archive on exit."""
_QUIET = ("-Xlog:disable", "-Xlog:all=error:stderr")
"""Suppresses warnings about an incompatible archive."""
_UNRELOCATED = ("-XX:+UnlockDiagnosticVMOptions", "-XX:ArchiveRelocationMode=0")
"""Mapping an archive at a random address rewrites its pointers, which gives each JVM a private copy of all of it."""


def archive(part: str, class_path: Sequence[Path]) -> Path:
    """Return the path of a component's archive, which may not exist."""
    java = Path(find_java()).resolve()
    key = "\n".join([str(java), str(java.stat().st_mtime_ns), *map(str, class_path)])
    return home() / "classes" / f"{part}-{hashlib.sha256(key.encode()).hexdigest()[:12]}.jsa"


def use_archive(part: str, class_path: Sequence[Path]) -> tuple[str, ...]:
    """Return the JVM options to use or write a component's archive; empty if there is none."""
    if os.environ.get(MAKING_VARIABLE) != part:
        return read_archive(part, class_path)
    wanted = archive(part, class_path)
    wanted.parent.mkdir(parents=True, exist_ok=True)
    return (f"-XX:ArchiveClassesAtExit={wanted}", *_QUIET)


def read_archive(part: str, class_path: Sequence[Path]) -> tuple[str, ...]:
    """Like `use_archive`, but never write it."""
    found = archive(part, class_path)
    return (f"-XX:SharedArchiveFile={found}", *_UNRELOCATED, *_QUIET) if found.exists() else ()
