"""The per-user folder for downloads."""

import os
from pathlib import Path


def home() -> Path:
    """Return the download cache: SLUICEMQ_HOME, or else `sluicemq` in the user's cache folder."""
    if given := os.environ.get("SLUICEMQ_HOME"):
        return Path(given)
    cache = os.environ.get("XDG_CACHE_HOME")
    return (Path(cache) if cache else Path.home() / ".cache") / "sluicemq"
