"""Router generations, and why a rollover without a pause is safe.

A real-time batch sees the route table as of its start, and Spark pauses for up to a second between batches. So a batch
does not end, and a changed table is loaded by a new *generation*: a query with its own checkpoint, started while its
predecessor still runs.

1. Generation n runs. Markers go through each source partition to every target topic (kafka_io/drain_barrier.py).
2. All markers are answered, so n has written everything before their offsets, S. (One task handles each source
   partition, and Kafka preserves order within a partition.)
3. S is stored in Kafka as the *position* (router_log.py). After a crash, any router continues from there.
4. n+1 starts from S, and both run. Consumers drop the duplicates from either, because they track the highest offset
   for each source partition and filter.
   Where it can, n+1 skips what later markers prove that n has written meanwhile (skipping.py).
5. n is stopped in mid-batch. That is safe at any time after step 2; overlap.py chooses when.

No loss: n wrote everything before S, and n+1 writes everything from S. No reordering: for each source partition and
filter, n+1 writes in order from S, and the earlier records are already in the log. No duplicates: see step 4. A pending
route that n does not know is carried in-band as long as n answers probes.

For example, with one source partition: generation 7's markers are at offset 1,000, and all come back. Generation 8
takes two seconds to start, from 1,000; by then 7 has reached 1,400. A gateway has thus seen offset 1,399 when 8 sends
1,000 again, and drops everything up to there. From then on it takes each message from whichever generation writes it
first.

If n+1 fails before step 5, n continues, and a later rollover starts n+2 from a new proof by n.

An unavailable target topic cannot be proven. Generations skip it and pass on its last proven offsets (`paused`). When
it returns, the next generation starts at those offsets and, up to S, writes to that topic only (`resumed`).

Nothing above requires n and n+1 to run in one process, so the same argument covers a standby that takes over.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace

from sluicemq.contracts import typed_json
from sluicemq.contracts.router_record import PositionRecord
from sluicemq.formats.errors import RecordError

SourceOffsets = dict[int, int]
"""Offsets by partition of `tbmq.msg.all`."""


@dataclass(frozen=True)
class Generation:
    """One generation."""

    number: int
    """Counts from 1, over all queries of all routers."""
    offsets: SourceOffsets | None
    """All before these is routed, except to the topics below; None: nothing is."""
    paused: dict[str, SourceOffsets] = field(default_factory=dict)
    """The unavailable topics that it skips, each with the start of its backlog."""
    resumed: dict[str, SourceOffsets] = field(default_factory=dict)
    """The topics whose backlog it routes, likewise."""
    topic_id: str | None = None
    """Kafka's id of the `tbmq.msg.all` that the offsets refer to."""

    @property
    def starts(self) -> SourceOffsets | None:
        """Where its query starts reading; None: at the start of the log."""
        if self.offsets is None:
            return None
        positions = [self.offsets, *self.resumed.values()]
        return {number: min(position[number] for position in positions) for number in self.offsets}

    def advance(self, written: SourceOffsets) -> Generation:
        """What is left of it once its query has written everything before these offsets."""
        if not written:
            return self

        def after(position: SourceOffsets) -> SourceOffsets:
            return position | {number: max(at, position.get(number, at)) for number, at in written.items()}

        offsets = after(self.offsets or {})
        resumed = {name: after(at) for name, at in self.resumed.items() if after(at) != offsets}
        return replace(self, offsets=offsets, resumed=resumed)


FIRST = Generation(1, None)
"""The generation of a job that has never run."""


@dataclass(frozen=True)
class Position:
    """All that a router needs to continue another's work. Use it whole: parts of two positions do not combine."""

    generation: Generation
    quarantine: frozenset[str] = frozenset()
    table_versions: tuple[int, ...] | None = None
    """As in `PositionRecord`. Only coordinators use them."""

    def encode(self) -> bytes:
        """The value of its Kafka record."""
        quarantine = tuple(sorted(self.quarantine))
        return typed_json.dump(
            PositionRecord(
                **asdict(self.generation), quarantine=quarantine, table_versions=self.table_versions
            )
        )

    @classmethod
    def decode(cls, value: bytes) -> Position:
        """Read a record; raises `RecordError`."""
        record = typed_json.load(PositionRecord, value, "the position")
        generation = Generation(
            record.number,
            None if record.offsets is None else _offsets(record.offsets),
            {name: _offsets(at) for name, at in record.paused.items()},
            {name: _offsets(at) for name, at in record.resumed.items()},
            record.topic_id,
        )
        return cls(generation, frozenset(record.quarantine), record.table_versions)


def _offsets(stored: Mapping[str, int]) -> SourceOffsets:
    if not all(map(str.isdecimal, stored)):
        raise RecordError("the position has a partition that is not a number")
    return {int(partition): offset for partition, offset in stored.items()}
