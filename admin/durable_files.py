"""Files that survive a power cut. Without a sync, a new file can come back empty."""

import os
from contextlib import suppress
from pathlib import Path


def write_durably(path: Path, text: str) -> None:
    """Replace a file's content, all at once."""
    temporary = path.with_suffix(".tmp")
    temporary.write_text(text)
    _sync(temporary)
    temporary.replace(path)
    _sync(path.parent)


def sync_folder(folder: Path) -> None:
    """Sync a folder and all that is in it."""
    for path in (*folder.rglob("*"), folder):
        # A running server may have deleted it, and `lost+found` belongs to root.
        with suppress(FileNotFoundError, PermissionError):
            if path.is_file() or path.is_dir():
                _sync(path)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
