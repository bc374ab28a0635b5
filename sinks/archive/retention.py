"""Removes expired hours from a Parquet archive.

That is an ordinary commit, which keeps the offsets. The files are deleted after the grace period, like those that a
compaction replaces, so neither a running reader nor a crash meets a part of an hour.
"""

import time
from collections.abc import Collection
from contextlib import suppress

from sinks.archive.commits import Commits
from sinks.archive.folder import AlreadyExistsError


def expire_hours(commits: Commits, before_at: float, deleted: Collection[str] = ()) -> list[str]:
    """Implements `sinks.archive.destination.Archive.expire`. `deleted` is as for `compact_hours`."""
    first_kept = time.strftime("date=%Y-%m-%d/hour=%H", time.gmtime(before_at))
    while True:
        base = commits.latest()
        # A year after 9999 begins with a sign, which sorts before the digits.
        hours = {file.hour for file in base.files if "date=0" <= file.hour < first_kept}
        hours -= {file.hour for file in base.files if file.modified_ms > before_at * 1_000}
        if not hours:
            return []
        expired = [file.path for file in base.files if file.hour in hours]
        with suppress(AlreadyExistsError):
            commits.commit(base, commits.announce([]), expired, forgotten=deleted)
            return sorted(hours)
