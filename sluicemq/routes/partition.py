"""Reads one partition of the subscription table: snapshot + tail → rows and a version.

The end offset must be read before the Kafka topics are listed. A node creates its downlink before accepting clients,
and an application's own and shared-subscription topics before it may subscribe. So a row before that offset either has
its topic, or its target is gone. Topic metadata can lag, so the listing is retried, but only for new targets.
"""

import logging
import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pyarrow as pa  # type: ignore[import-untyped]
import pyarrow.compute as pc  # type: ignore[import-untyped]

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.probe_record import PROBE_KIND
from sluicemq.contracts.route_table import DEVICE
from sluicemq.contracts.sharing import Sharing
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.routes import snapshot as snapshots
from sluicemq.routes.changes import read_changes
from sluicemq.routes.errors import LogTruncatedError
from sluicemq.routes.kafka import RouteLog
from sluicemq.routes.snapshot import STREAM_ROWS, Snapshot, Source
from sluicemq.routes.table import (
    CHANGES_SCHEMA,
    broadcast_filters,
    destinations,
    distinct_values,
    empty_state,
    first_uncovered,
    merge,
    supersede,
    topics_of,
)

ROUTES_SCHEMA = pa.schema(
    [
        ("route_key", pa.string()),
        ("shape", pa.string()),
        ("kind", pa.string()),
        ("node", pa.string()),
        ("table_partition", pa.int32()),
        ("table_version", pa.int64()),
    ]
)
"""sluicemq.contracts.route_table.ROUTES_TABLE_DDL in Arrow."""
REWRITE_SECONDS = 3600
"""The age at which a snapshot with a tail is rewritten, long before tombstones are compacted away."""
MERGE_ROWS = 1_000_000
"""Changes buffered per merge (about 100 MB). Each merge scans the whole state, so at 5 million rows per partition this
is a tenth of the work of merging every block.
"""
SECONDS_FOR_NEWS = 2.0
"""How long a broker's metadata may lack a new topic; normally milliseconds."""

_LISTS_PER_BATCH = 256  # at most 8 MiB
_read_to: dict[Source, int] = {}
"""How far this process has read each log, even without a snapshot."""
_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class RoutePartition:
    """One partition of `tbmq.client.subscriptions`, and where its snapshot is kept."""

    bootstrap: Kafka
    topics: KafkaTopics
    partition: int
    directory: Path

    def read(self) -> Snapshot:
        """The state up to the current end offset."""
        return self._read(self._source())

    def batches(
        self, shapes: Collection[str] | None, skipped: Collection[str] = (), sharing: Sharing | None = None
    ) -> Iterator[pa.RecordBatch]:
        """The distinct routes and the row that answers probes, as `ROUTES_SCHEMA`.

        Args:
            shapes: The plan's shapes as text, or None for all. The reported version stops at the first row with
                another shape.
            skipped: Kafka topics that the query never writes to. Their routes stay even if they are missing.
            sharing: Groups a filter's persistent DEVICEs into lists of recipients. None gives each its row.
        """
        source = self._source()
        now = self._read(source)
        gone = self._missing_topics(now, source, skipped)
        version = now.offset
        if shapes is not None and not now.shapes <= set(shapes):
            uncovered = first_uncovered(now.state, shapes)
            version = version if uncovered is None else min(version, uncovered)
        yield self._rows(pa.table({"route_key": [PROBE_KEY], "kind": [PROBE_KIND]}), version)
        is_grouped = self.topics.persisted not in skipped  # or each dropped record would count as one message
        filters = broadcast_filters(now.state, sharing.fewest_devices) if sharing and is_grouped else ()
        listed = []
        for batch in now.state.to_batches(STREAM_ROWS):
            wanted = pc.and_not(batch.column("first"), gone(batch)) if gone else batch.column("first")
            rows = batch if pc.all(wanted).as_py() else batch.filter(wanted)
            if len(filters):
                is_listed = pc.and_(pc.equal(rows["kind"], DEVICE), pc.is_in(rows["route_key"], filters))
                listed.append(rows.select(["route_key", "shape", "kind", "node"]).filter(is_listed))
                rows = rows.filter(pc.invert(is_listed))
            if rows.num_rows:
                yield self._rows(rows, version)
        if sharing and any(listed):
            lists = RecipientLists(RouteLog(self.bootstrap, self.topics.persisted).partitions(), sharing)
            for batch in _grouped(pa.Table.from_batches(listed), lists).to_batches(_LISTS_PER_BATCH):
                yield self._rows(batch, version)

    def _log_of_routes(self) -> RouteLog:
        return RouteLog(self.bootstrap, self.topics.subscriptions)

    def _source(self) -> Source:
        cluster, topic_id = self._log_of_routes().identity()
        return Source(cluster, self.topics.subscriptions, topic_id, self.partition)

    def _read(self, source: Source) -> Snapshot:
        known = snapshots.load(self.directory, source)
        low, end = self._bounds(source, known)
        _read_to[source] = end
        if known is None or known.offset < low:
            known = Snapshot(empty_state(), low, frozenset(), frozenset())
        if known.offset < end:
            return self._read_tail(source, known, end)
        if time.time() - known.saved_at > REWRITE_SECONDS:
            snapshots.touch(self.directory, source)
        return known

    def _bounds(self, source: Source, known: Snapshot | None) -> tuple[int, int]:
        """The log's bounds; its end never goes back, or live routes would vanish from the table unnoticed."""
        read_to = max(_read_to.get(source, 0), known.offset if known else 0)
        try:
            return self._log_of_routes().bounds(self.partition, read_to)
        except LogTruncatedError as error:
            if known is None:
                raise
            raise LogTruncatedError(
                f"{error}; if Kafka has permanently lost those records, remove {source.path(self.directory)}"
            ) from None

    def _read_tail(self, source: Source, known: Snapshot, end: int) -> Snapshot:
        state = known.state
        changed = 0
        unreadable = 0
        news = set(known.news)
        pending = CHANGES_SCHEMA.empty_table()
        for latest in self._log_of_routes().tail(self.partition, known.offset, end):
            changes, bad = read_changes(latest)
            news |= topics_of(changes, self.topics)
            pending = supersede(pending, changes)
            if pending.num_rows >= MERGE_ROWS:
                state = merge(state, pending)
                pending = CHANGES_SCHEMA.empty_table()
            changed = changed + changes.num_rows
            unreadable = unreadable + bad
        state = merge(state, pending)
        if unreadable:
            _log.warning("%s: skipped %d unreadable records", source.topic, unreadable)
        shapes = distinct_values(state, "shape")
        leads_to = topics_of(state, self.topics)
        now = Snapshot(state, end, frozenset(shapes), frozenset(leads_to), frozenset(news & leads_to))
        # At a million rows, rereading a short tail is cheaper than writing a snapshot.
        due = changed > state.num_rows // 50 or time.time() - known.saved_at > REWRITE_SECONDS
        if due:
            snapshots.save(self.directory, source, now)
        return now

    def _missing_topics(
        self, now: Snapshot, source: Source, skipped: Collection[str]
    ) -> Callable[[pa.RecordBatch], pa.Array] | None:
        """A predicate for rows whose Kafka topic is missing and would block the router (I11); None if all exist."""
        began_at = time.monotonic()
        while True:
            existing = self._log_of_routes().existing_topics()
            missing = now.topics - existing
            if not missing & now.news:
                break
            if time.monotonic() - began_at > round_trip(self.bootstrap).limit(SECONDS_FOR_NEWS):
                # Do not wait for these topics again on the next read.
                snapshots.save(self.directory, source, replace(now, news=now.news - missing))
                break
            time.sleep(0.1)
        if not missing:
            return None
        for log in missing & {self.topics.persisted, self.topics.shares}:
            _log.warning("%s is missing: create it with `sluicemq topics create`", log)
        names = pa.array(sorted(missing.difference(skipped)), pa.string())
        return lambda rows: pc.is_in(destinations(rows, self.topics), value_set=names)

    def _rows(self, rows: pa.Table | pa.RecordBatch, version: int) -> pa.RecordBatch:
        return route_rows(rows, self.partition, pa.repeat(pa.scalar(version, pa.int64()), rows.num_rows))


def _grouped(routes: pa.Table, lists: RecipientLists) -> pa.Table:
    filters = routes.group_by(["route_key", "shape", "kind"]).aggregate([("node", "list")])
    targets = pa.array(
        [list(lists.targets(node_lists.values.to_pylist())) for node_lists in filters["node_list"]]
    )
    rows = filters.drop_columns("node_list").take(pc.list_parent_indices(targets))
    return rows.append_column("node", targets.flatten())


def route_rows(rows: pa.Table | pa.RecordBatch, partition: int, versions: pa.Array) -> pa.RecordBatch:
    """Rows of a state as `ROUTES_SCHEMA`, each with its version; columns that are not there become null."""
    count = rows.num_rows
    columns = [
        _array(rows.column(name)) if name in rows.schema.names else pa.nulls(count, pa.string())
        for name in ROUTES_SCHEMA.names[:4]
    ]
    columns.append(pa.repeat(pa.scalar(partition, pa.int32()), count))
    return pa.RecordBatch.from_arrays([*columns, versions], schema=ROUTES_SCHEMA)


def _array(column: pa.Array | pa.ChunkedArray) -> pa.Array:
    return column.combine_chunks() if isinstance(column, pa.ChunkedArray) else column
