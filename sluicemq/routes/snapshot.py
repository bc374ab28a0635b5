"""Caches the state of a partition in a local file, so that reading an unchanged table is cheap.

If a snapshot is missing, unreadable, too old or from another Kafka topic, the partition is read from its start.
Snapshots are memory-mapped, so all readers on a host share their pages.
"""

import json
import logging
import os
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa  # type: ignore[import-untyped]

from sluicemq.routes.table import BLOCK_ROWS, STATE_SCHEMA

FORMAT = 4
"""Increment when the format changes; files of other formats are ignored."""
STREAM_ROWS = BLOCK_ROWS
"""Rows in a record batch."""
STALE_SECONDS = 12 * 3600
"""Tombstones are retained for a day, so an older snapshot could miss one. Half of that allows
for clock skew.
"""
_META = b"sluicemq"

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Source:
    """Identifies the partition that a snapshot belongs to."""

    cluster: str
    """Kafka's cluster id."""
    topic: str
    topic_id: str
    """Kafka's id of the topic, which changes when it is deleted and created again."""
    partition: int

    def path(self, directory: Path) -> Path:
        """The snapshot's path."""
        return directory / self.cluster / self.topic / f"{self.partition}-{self.topic_id}.arrow"


@dataclass(frozen=True)
class Snapshot:
    """A partition's state at an offset."""

    state: pa.Table
    """Rows of `STATE_SCHEMA`."""
    offset: int
    """The state includes every record before this offset."""
    shapes: frozenset[str]
    """The distinct shapes of its rows."""
    topics: frozenset[str]
    """The target topics of its rows."""
    news: frozenset[str] = frozenset()
    """Targets not yet confirmed missing. A reader that cannot find one retries briefly."""
    saved_at: float = 0.0
    """When it was written, or last found to be up to date; seconds since 1970."""


def load(directory: Path, source: Source) -> Snapshot | None:
    """Read a snapshot; None if there is no usable one."""
    path = source.path(directory)
    try:
        saved_at = path.stat().st_mtime
        if time.time() - saved_at > STALE_SECONDS:
            return None
        table = pa.ipc.open_file(pa.memory_map(str(path))).read_all()
        meta = json.loads((table.schema.metadata or {})[_META])
        if meta["format"] != FORMAT or table.schema.remove_metadata() != STATE_SCHEMA:
            return None
        return Snapshot(
            table.replace_schema_metadata(),
            int(meta["offset"]),
            frozenset(meta["shapes"]),
            frozenset(meta["topics"]),
            frozenset(meta["news"]),
            saved_at,
        )
    except OSError, ValueError, KeyError, TypeError:  # pyarrow's errors are among them
        return None


def save(directory: Path, source: Source, snapshot: Snapshot) -> None:
    """Write a snapshot atomically. A failure is only logged: it costs time, not correctness."""
    path = source.path(directory)
    meta = {
        "format": FORMAT,
        "offset": snapshot.offset,
        "shapes": sorted(snapshot.shapes),
        "topics": sorted(snapshot.topics),
        "news": sorted(snapshot.news),
    }
    schema = STATE_SCHEMA.with_metadata({_META: json.dumps(meta).encode()})
    temporary = None
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        handle, temporary = tempfile.mkstemp(dir=path.parent, prefix=".")
        os.close(handle)
        with pa.OSFile(temporary, "wb") as file, pa.ipc.new_file(file, schema) as writer:
            # Merging leaves uneven chunks. Combine them slice by slice to avoid copying the whole table.
            for start in range(0, snapshot.state.num_rows, STREAM_ROWS):
                writer.write_table(snapshot.state.slice(start, STREAM_ROWS).combine_chunks())
        Path(temporary).replace(path)
    except OSError as error:
        _log.warning("Cannot write a snapshot in %s; the log will be read again: %s", path.parent, error)
        if temporary is not None:
            Path(temporary).unlink(missing_ok=True)


def touch(directory: Path, source: Source) -> None:
    """Note that a snapshot was found to be up to date."""
    path = source.path(directory)
    if path.exists():
        os.utime(path)
