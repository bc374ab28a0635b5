"""The records of `tbmq.sys.router`. Only the last record of each key and partition counts."""

from collections.abc import Mapping
from dataclasses import dataclass, field

CLAIMS, POSITIONS, HEARTBEATS = PARTITIONS = range(3)
"""A claim has an empty value; its offset + 1 is the number of a new generation. The others are JSON (`typed_json`)."""
KEY = b"router"
REMOVALS = CLAIMS
"""The partition of each `Removal`, and of the records with these keys."""
HOOKS_KEY = b"\0hooks"
TABLE_REQUEST_KEY = b"\0table"

STANDBY, STARTING, ROUTING, YIELDING = "standby", "starting", "routing", "yielding"
"""A router can take over; has the active role and is catching up; has caught up; is stopping, failing or stuck."""


@dataclass(frozen=True)
class PositionRecord:
    """Where a router may start. Offsets are keyed by the partition of `tbmq.msg.all`, in decimal."""

    number: int
    """The generation that wrote it."""
    offsets: Mapping[str, int] | None
    """Everything before these is routed, except to the topics below; None if nothing is."""
    paused: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Unavailable target topics, each with the start of its backlog."""
    resumed: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Target topics whose backlog is being routed, likewise."""
    topic_id: str | None = None
    """Kafka's id of the `tbmq.msg.all` that the offsets refer to."""
    quarantine: tuple[str, ...] = ()
    """Missing topics on which a query has failed."""
    table_versions: tuple[int, ...] | None = None
    """By partition of `tbmq.client.subscriptions`, an offset that the tables of the router's queries have reached.
    None if each batch loads its own table, or from a release that does not tell."""


@dataclass(frozen=True)
class Removal:
    """Announces that the target topic in its key will be deleted. A write to a deleted topic blocks the router."""

    until_ms: int
    """The router pauses the topic until then. If it still exists afterwards, it gets its backlog."""


@dataclass(frozen=True)
class TableRequest:
    """Asks for a rollover now. Unlike a fence, it stops no query."""

    versions: tuple[int, ...] = ()
    """By partition of `tbmq.client.subscriptions`, an offset that the table should reach."""

    def is_open(self, table: Mapping[int, int], ends: Mapping[int, int]) -> bool:
        """Whether a table with these versions lacks some of it. An offset beyond the log's `ends` is another log's."""
        wanted = enumerate(self.versions)
        return any(table.get(number, 0) < version <= ends.get(number, 0) for number, version in wanted)


@dataclass(frozen=True)
class Heartbeat:
    """A router's periodic liveness record."""

    boot: str
    """Random, and new with each process."""
    state: str
    term: int | None = None
    """The offset of its own heartbeat at which it took the active role; None without that role."""
