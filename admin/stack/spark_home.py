"""Builds a SPARK_HOME that imports PySpark from the installed package instead of a zip.

Spark puts the zips in SPARK_HOME/python/lib first on the path. Python caches no bytecode for zip imports, so each of a
job's five Python processes would recompile PySpark: 1.5 s of CPU each, a fifth of the stack's start-up. This folder
replaces the zips with symlinks to the installed package.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from pathlib import Path

from admin.stack.jars import home, unwritable_cache


def spark_home(pyspark: Path) -> Path:
    """Return a SPARK_HOME for an installed PySpark, making it when it is missing.

    Args:
        pyspark: The installed package's folder.

    Raises:
        AdminError: The cache folder is not writable.
    """
    folder = home() / "spark" / hashlib.sha256(str(pyspark).encode()).hexdigest()[:12]
    library = folder / "python" / "lib"
    try:
        library.mkdir(parents=True, exist_ok=True)
        for name in ("bin", "jars"):
            _link(folder / name, pyspark / name)
        for archive in (pyspark / "python" / "lib").glob("*.zip"):
            _link(library / archive.name, pyspark.parent)
    except OSError as error:
        raise unwritable_cache(error) from error
    return folder


def _link(link: Path, target: Path) -> None:
    # The folder's name determines the targets, so an existing link is correct, even if another job just made it.
    with suppress(FileExistsError):
        link.symlink_to(target)
