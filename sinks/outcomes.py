"""The result of writing one Kafka partition of a batch, which a worker returns to the driver as an Arrow row."""

import json
from dataclasses import asdict, dataclass, fields
from enum import StrEnum
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]


class WriteFailure(StrEnum):
    """Why a partition was not written completely."""

    STORE_UNAVAILABLE = "store unavailable"
    """Wait for the store, then retry."""
    STORE_FULL = "store full"
    """The store has no memory left: free some, then try again."""
    STALE = "stale"
    """Another sink has written meanwhile: try again."""
    POSITION_LOST = "position lost"
    """The stored position moved back: restart the query from there."""
    TOO_EARLY = "too early"
    """A broadcast's acknowledgements may still come: wait, and read further."""


@dataclass(slots=True)
class Counters:
    """Counts summed over chunks, partitions and batches."""

    records: int = 0
    """Records read."""
    messages: int = 0
    """Messages among them."""
    repeats: int = 0
    """Duplicate messages from the router."""
    unreadable: int = 0
    """Malformed records skipped."""
    stored: int = 0
    """Rows written. The session sink omits messages acknowledged within the same batch."""
    deleted: int = 0
    """Stored messages deleted after an acknowledgement or PUBREC."""
    dropped: int = 0
    """Messages that the per-client limit has trimmed, and that their client will not get."""
    expired: int = 0
    """Messages past their Message Expiry Interval that were deleted from full queues."""
    operations: int = 0
    """Store commands or statements, including two per partition and batch to read and write the position."""
    discarded: int = 0
    """Unacknowledged messages of sessions that have ended."""
    past_ttl: int = 0
    """Queued messages that were given up for their age."""

    def add(self, other: Counters) -> None:
        """Add `other` in place."""
        for each in fields(Counters):
            setattr(self, each.name, getattr(self, each.name) + getattr(other, each.name))


@dataclass(frozen=True, slots=True)
class Outcome:
    """A partition's stored position and counters after a write attempt."""

    partition: int
    next_offset: int | None
    """Everything before this offset is stored; None if no position is known."""
    counters: Counters
    trouble: WriteFailure | None = None
    reason: str | None = None
    """The error message."""
    drops: tuple[tuple[str, str, int], ...] = ()
    """Client id, reason and count; bounded by `DropRanking`."""


_COUNTERS = [each.name for each in fields(Counters)]
OUTCOME_SCHEMA = "partition INT, next_offset LONG, trouble STRING, reason STRING, drops STRING, " + ", ".join(
    f"{name} LONG" for name in _COUNTERS
)
"""The outcome row's schema as Spark DDL."""
_ARROW = pa.schema(
    [
        ("partition", pa.int32()),
        ("next_offset", pa.int64()),
        ("trouble", pa.string()),
        ("reason", pa.string()),
        ("drops", pa.string()),
    ]
    + [(name, pa.int64()) for name in _COUNTERS]
)


def encode_outcome(outcome: Outcome) -> pa.RecordBatch:
    """One outcome as one row."""
    row = {
        "partition": outcome.partition,
        "next_offset": outcome.next_offset,
        "trouble": outcome.trouble,
        "reason": outcome.reason,
        "drops": json.dumps(outcome.drops),
        **asdict(outcome.counters),
    }
    return pa.RecordBatch.from_pylist([row], schema=_ARROW)


def decode_outcome(row: dict[str, Any]) -> Outcome:
    """The outcome in a collected row."""
    trouble = row["trouble"]
    return Outcome(
        row["partition"],
        row["next_offset"],
        Counters(**{name: row[name] for name in _COUNTERS}),
        None if trouble is None else WriteFailure(trouble),
        row["reason"],
        tuple(map(tuple, json.loads(row["drops"]))),
    )
