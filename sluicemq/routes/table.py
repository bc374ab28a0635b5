"""The subscription table of one partition as an Arrow table: merge, distinct, shapes, version.

Pure functions on columns, no row is ever a Python object. A *state* holds the routes of each live subscription; the
route table wants each (route key, kind, node) once, so the state marks one row of each as `first`.
"""

from collections.abc import Collection

import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.route_table import APP, APPSHARE, DEVICE, NODE, NODE0, SHARE

STATE_SCHEMA = pa.schema(
    [
        ("key", pa.binary()),
        ("offset", pa.int64()),
        ("route_key", pa.string()),
        ("shape", pa.string()),
        ("kind", pa.string()),
        ("node", pa.string()),
        ("first", pa.bool_()),
    ]
)
"""One row for each route of each live subscription (sluicemq.contracts.route_table.routes_of): one or two.

* `key`: the record's key, client id + U+0000 + filter as subscribed.
* `offset`: the offset of its last record.
* `route_key`, `shape`, `kind`, `node`: as in sluicemq.contracts.route_table.
* `first`: true for exactly one row of each (route_key, kind, node); if a node has both `node` and `node0`, only for
  `node`, which covers both.
"""
CHANGES_SCHEMA = pa.schema([*list(STATE_SCHEMA)[:-1], ("live", pa.bool_())])
"""The changes in a log range: each key's routes, or one row with `live` false if it was deleted or has none."""
BLOCK_ROWS = 65_536
"""Rows per block: enough to amortize the fixed cost, and few enough (several MB) to copy cheaply."""
ROUTE_COLUMNS = ("route_key", "kind", "node")


def empty_state() -> pa.Table:
    """The state before the first record."""
    return STATE_SCHEMA.empty_table()


def supersede(changes: pa.Table, newer: pa.Table) -> pa.Table:
    """Combine two sets of changes; for a key in both, the newer rows win."""
    if changes.num_rows == 0:
        return newer
    replaced = pc.is_in(changes["key"], value_set=_plain(newer["key"]))
    return pa.concat_tables([_kept(changes, pc.invert(replaced)), newer])


def merge(state: pa.Table, changes: pa.Table) -> pa.Table:
    """Apply changes, each replacing all rows of its key. Unaffected routes keep their `first`.

    Untouched blocks are not copied, so a short tail on a large shared table needs almost no memory.
    """
    if changes.num_rows == 0:
        return state
    put = changes.filter(changes["live"]).drop_columns(["live"])
    replaced = pc.is_in(state["key"], value_set=_plain(changes["key"]))
    touched_keys = pa.chunked_array(
        [*_kept(state.select(["route_key"]), replaced)["route_key"].chunks, *put["route_key"].chunks],
        pa.string(),
    ).unique()
    touched = pc.is_in(state["route_key"], value_set=touched_keys)
    same = _kept(state, pc.invert(touched))
    again = _kept(state, pc.and_not(touched, replaced)).drop_columns(["first"])
    return pa.concat_tables([same, mark_first(pa.concat_tables([again, put]))])


def _kept(rows: pa.Table, mask: pa.ChunkedArray) -> pa.Table:
    """Like `filter`, but without copying blocks that are kept whole, which may be memory-mapped."""
    kept = []
    start = 0
    for batch in rows.to_batches(BLOCK_ROWS):
        wanted = mask.slice(start, batch.num_rows)
        start += batch.num_rows
        count = pc.sum(wanted).as_py()
        if count:
            kept.append(batch if count == batch.num_rows else batch.filter(_plain(wanted)))
    return pa.Table.from_batches(kept, rows.schema)


def mark_first(rows: pa.Table) -> pa.Table:
    """Append `first` to the other columns of a state."""
    count = rows.num_rows
    # Rank a `node0` row after all `node` rows of the same route.
    is_lesser = pc.equal(rows["kind"], NODE0)
    kind = pc.if_else(is_lesser, NODE, rows["kind"])
    numbers = pc.add(pa.array(range(count), pa.int64()), pc.if_else(is_lesser, count, 0))
    grouped = rows.select(list(ROUTE_COLUMNS)).set_column(1, "kind", kind).append_column("number", numbers)
    firsts = grouped.group_by(list(ROUTE_COLUMNS)).aggregate([("number", "min")])["number_min"]
    return rows.append_column("first", pc.is_in(numbers, value_set=_plain(firsts)))


def distinct_values(state: pa.Table, column: str) -> set[str]:
    """The distinct non-null values of a column."""
    return set(state[column].unique().drop_null().to_pylist())


def destinations(rows: pa.Table | pa.RecordBatch, topics: KafkaTopics) -> pa.Array | pa.ChunkedArray:
    """The target topic of each row of a state or of changes; null if it has none."""
    kind = rows.column("kind")
    prefix = pc.if_else(pc.equal(kind, APP), topics.application_prefix, topics.downlink_prefix)
    prefix = pc.if_else(pc.equal(kind, APPSHARE), topics.application_share_prefix, prefix)
    own = pc.binary_join_element_wise(prefix, rows.column("node"), "")
    in_logs = pc.if_else(pc.equal(kind, SHARE), topics.shares, own)
    return pc.if_else(pc.equal(kind, DEVICE), topics.persisted, in_logs)


def topics_of(rows: pa.Table, topics: KafkaTopics) -> set[str]:
    """The distinct target topics of a state or of changes."""
    # Build one name per target instead of one per row.
    leads_to = rows.select(["kind", "node"]).group_by(["kind", "node"]).aggregate([])
    return set(destinations(leads_to, topics).unique().drop_null().to_pylist())


def broadcast_filters(state: pa.Table, fewest: int) -> pa.Array:
    """The route keys that lead to at least so many persistent DEVICEs."""
    counts = pc.value_counts(state["route_key"].filter(pc.equal(state["kind"], DEVICE)))
    return counts.field("values").filter(pc.greater_equal(counts.field("counts"), fewest))


def first_uncovered(state: pa.Table, shapes: Collection[str]) -> int | None:
    """Offset of the first subscription whose shape is not among those of the plan; None where all are."""
    uncovered = pc.and_(
        pc.is_valid(state["shape"]),
        pc.invert(pc.is_in(state["shape"], value_set=pa.array(sorted(shapes), pa.string()))),
    )
    offset: int | None = pc.min(state["offset"].filter(uncovered)).as_py()
    return offset


def _plain(column: pa.ChunkedArray) -> pa.Array:
    return column.combine_chunks() if column.num_chunks != 1 else column.chunk(0)
