"""The free space that a single machine keeps on Kafka's disk. On a full one, Kafka exits and deletes nothing."""

import shutil
import time
from contextlib import suppress
from pathlib import Path

from sluicemq.telemetry.health import Failure

RESERVE_MIB = 1_024
FOLDER_VARIABLE, RESERVE_VARIABLE = "SLUICEMQ_DISK_FOLDER", "SLUICEMQ_DISK_RESERVE_MIB"

_FRESH_SECONDS = 0.05
_RESUMING = 1.1  # times the reserve, so that clients are not rejected and accepted in quick turns
_LAST_PART = 1 / 16


def reserve_bytes(mib: int, total_bytes: int) -> int:
    """The reserve on a disk of this size."""
    return min(mib << 20, total_bytes // 10)


class DiskReserve:
    """Any thread may ask, and often."""

    def __init__(self, folder: Path, mib: int) -> None:
        """Raises `OSError` if the folder does not exist."""
        self._folder = folder
        self._bytes = reserve_bytes(mib, shutil.disk_usage(folder).total)
        self._is_reached = False
        self._free = 0
        self._stale_at = 0.0

    def is_reached(self) -> bool:
        """Whether new messages must be rejected. Those already accepted need the rest on their way."""
        if (now := time.monotonic()) >= self._stale_at:
            self._stale_at = now + _FRESH_SECONDS
            with suppress(OSError):
                self._free = shutil.disk_usage(self._folder).free
                self._is_reached = self._free < self._bytes * (_RESUMING if self._is_reached else 1)
        return self._is_reached

    def is_used_up(self) -> bool:
        """Whether new connections must be rejected too. Each writes records, and rejected clients reconnect."""
        return self.is_reached() and self._free < self._bytes * _LAST_PART

    def failure(self) -> Failure | None:
        """Why messages are rejected, if they are; a `sluicemq.telemetry.health.Check`."""
        if not self.is_reached():
            return None
        return Failure(
            f"the disk of {self._folder} has only {self._free >> 20:,} MiB free, so new"
            f" {'connections and ' if self.is_used_up() else ''}messages are rejected until it has"
            f" {round(self._bytes * _RESUMING) >> 20:,} MiB. Free some space, or restart with a shorter --retention",
            is_degraded=True,
        )
