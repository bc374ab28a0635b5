"""Where the router's JVM finds Spark: PySpark's own folder, but with its Python part unzipped.

PySpark ships its Python part twice, as the installed package and as a zip in SPARK_HOME/python/lib, and Spark puts the
zip in front. Python keeps no compiled form of what it imports from a zip, so each of the job's five Python processes
compiled PySpark again: 1.5 s of CPU each, a fifth of the whole stack's start. This folder has links where the zips are
expected, and they lead to the installed package.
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
    place = home() / "spark" / hashlib.sha256(str(pyspark).encode()).hexdigest()[:12]
    library = place / "python" / "lib"
    try:
        library.mkdir(parents=True, exist_ok=True)
        for name in ("bin", "jars"):
            _link(place / name, pyspark / name)
        for archive in (pyspark / "python" / "lib").glob("*.zip"):
            _link(library / archive.name, pyspark.parent)
    except OSError as error:
        raise unwritable_cache(error) from error
    return place


def _link(link: Path, target: Path) -> None:
    # The folder's name determines the targets, so an existing link is correct, even if another job just made it.
    with suppress(FileExistsError):
        link.symlink_to(target)
