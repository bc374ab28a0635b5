"""Lets a stack start on a full disk. Only a running Kafka applies its retention, and it needs space to start."""

import os
import shutil
import time
from collections.abc import Callable, Iterator
from itertools import takewhile
from pathlib import Path

from admin.errors import AdminError
from admin.formatting import size
from admin.stack.data_folder import DataFolder
from sluicemq.contracts.topic_overrides import RETENTION, TopicOverrides, holds_messages
from sluicemq.telemetry.disk_reserve import reserve_bytes

START_BYTES = 32 << 20
"""Spark's scratch space takes most of it."""
BALLAST_BYTES = 96 << 20


def make_room(
    data: DataFolder, reserve_mib: int, retention: TopicOverrides, on_event: Callable[[str], None]
) -> None:
    """Before anything runs: set space aside while there is plenty, and free it when there is none.

    Raises:
        AdminError: Too little is free even then.
    """
    total, _, before = shutil.disk_usage(data.path)
    reserve = max(reserve_bytes(reserve_mib, total), START_BYTES)
    if before >= 2 * (reserve + BALLAST_BYTES) and not data.ballast.exists():
        with data.ballast.open("wb") as ballast:  # random, because some file systems compress
            ballast.writelines([os.urandom(1 << 20)] * (BALLAST_BYTES >> 20))
    if before >= reserve:
        return
    for file in (data.ballast, *data.logs.glob("*.log.1"), *_expired_files(data.kafka / "log", retention)):
        file.unlink(missing_ok=True)
    for scratch in data.path.glob("*/scratch"):
        shutil.rmtree(scratch, ignore_errors=True)
    free = shutil.disk_usage(data.path).free
    if free < START_BYTES:
        raise AdminError(
            f"The disk of {data.path} is full: {size(free)} are free, and a start needs {size(START_BYTES)}. Free"
            " some space, or delete older messages with a shorter --retention, such as 1h (docs/topics.md)."
        )
    on_event(f"The disk of {data.path} had {size(before)} free, and now has {size(free)}.")


def _expired_files(log: Path, retention: TopicOverrides) -> Iterator[Path]:
    """The oldest segments of the topics of messages. The last one stays, because it holds the next offset."""
    for partition in log.glob("*-[0-9]*"):
        topic = partition.name.rpartition("-")[0]
        kept_ms = retention.of(topic).get(RETENTION, "")
        if holds_messages(topic) and kept_ms.isdecimal():
            for segment in _closed_before(partition, time.time() - int(kept_ms) / 1_000):
                yield from partition.glob(f"{segment.stem}.*")


def _closed_before(partition: Path, at: float) -> Iterator[Path]:
    return takewhile(lambda segment: segment.stat().st_mtime < at, sorted(partition.glob("*.log"))[:-1])
