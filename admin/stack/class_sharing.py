"""Where a JVM's class archive is, and the options to use or write it. `class_archives` creates the archives."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from admin.stack.jars import home
from admin.stack.java import find_java

MAKING_VARIABLE = "SLUICEMQ_MAKE_CLASS_ARCHIVE"
"""Names the component whose JVM writes its archive on exit."""
_QUIET = ("-Xlog:disable", "-Xlog:all=error:stderr")
"""An archive that does not fit is no news for the logs."""


def archive(part: str, class_path: Sequence[Path]) -> Path:
    """Return where a part's archive is, or would be."""
    java = Path(find_java()).resolve()
    key = "\n".join([str(java), str(java.stat().st_mtime_ns), *map(str, class_path)])
    return home() / "classes" / f"{part}-{hashlib.sha256(key.encode()).hexdigest()[:12]}.jsa"


def use_archive(part: str, class_path: Sequence[Path]) -> tuple[str, ...]:
    """Return the JVM's options for using a part's archive; none where there is no archive."""
    found = archive(part, class_path)
    if os.environ.get(MAKING_VARIABLE) == part:
        found.parent.mkdir(parents=True, exist_ok=True)
        return (f"-XX:ArchiveClassesAtExit={found}", *_QUIET)
    return (f"-XX:SharedArchiveFile={found}", *_QUIET) if found.exists() else ()
