"""The per-user folder for downloads."""

import os
from pathlib import Path

lazy import platformdirs


def home() -> Path:
    """Return the download cache: SLUICEMQ_HOME, or else `sluicemq` in the user's cache folder."""
    if given := os.environ.get("SLUICEMQ_HOME"):
        return Path(given)
    return platformdirs.user_cache_path("sluicemq")
