"""An edge's lease: how it is taken, renewed and ended, and its record in `tbmq.sys.edges`."""

from typing import Annotated

import msgspec

from sluicemq.contracts.cluster_version import UNNUMBERED
from sluicemq.contracts.link.envelope import SpoolPosition
from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.link.monitoring import CoordinatorStatus
from sluicemq.contracts.link.port import BEST_EFFORT, Result
from sluicemq.formats.errors import RecordError

LONGEST_HEARTBEAT_SECONDS = 10.0
"""Between heartbeats, however long the lease is, because they also show the link's health."""


class Join(Request, frozen=True):
    """The first record of an incarnation. It supersedes any earlier incarnation of the node."""

    lease_ms: Annotated[int, msgspec.Meta(ge=1_000, le=86_400_000)]
    version: int = UNNUMBERED
    """The edge's (`sluicemq.contracts.cluster_version`). Every later version must be able to read this far."""


class Leave(Request, frozen=True):
    """The last record of an incarnation."""


class Fence(Request, frozen=True):
    """Written to an edge's uplink by a session owner, when the edge does not release a connection in time."""

    client_id: Annotated[str, msgspec.Meta(max_length=65_535)]
    connection_id: Annotated[str, msgspec.Meta(max_length=100)]


class Serving(Event, frozen=True):
    """A coordinator has begun to serve the edge; the envelope has the new epoch."""

    coordinator: str
    version: int = UNNUMBERED
    """The cluster's. A coordinator before version 4 serves any edge, so the edge has to compare too."""


class OtherVersion(Event, frozen=True):
    """The answer to `Join` and to each `Heartbeat` of an edge that has another version than the cluster.

    The edge gets no lease and nothing else. One before version 4 ignores it, and goes on waiting and spooling.
    """

    version: int
    """The cluster's."""


class ClusterInfo(Event, frozen=True):
    """What an edge has to know before it accepts clients."""

    has_store: bool
    max_packet_size: int
    """The largest packet that the cluster's topics allow."""
    is_node_id_taken: bool
    """Whether a gateway or coordinator has the edge's node id."""
    now_ms: int
    """The coordinator's clock."""


class DescribeCluster(Query[ClusterInfo], frozen=True):
    """An edge's first query."""


class SettingsChecked(Event, frozen=True):
    """The answer to `CheckSettings`."""

    conflict: str | None = None
    """Why the edge must not serve clients, with the remedy."""


class CheckSettings(Query[SettingsChecked], frozen=True):
    """An edge's second query. The coordinator records the values that the cluster lacks."""

    values: dict[str, str]
    """Its binding settings, by environment variable."""
    has_database: bool = False
    """Whether it has an identity database, and so may authenticate clients."""


class LeaseRenewed(Event, frozen=True):
    """Shows that the link works in both directions."""

    status: CoordinatorStatus
    """It spares the edge a query (I28)."""


class Heartbeat(Request, frozen=True):
    """Renews the lease, as every uplink record does. `LeaseRenewed` follows."""


class LeaseExpired(Event, frozen=True):
    """The cluster has released this incarnation's sessions."""


class Committed(Event, frozen=True):
    """The results of the uplink records that asked for one, by sequence number."""

    results: dict[int, Result]
    spooled: SpoolPosition | None = None
    """The edge may delete its spool up to this message."""
    has_delay_room: bool = True
    """False while the quota of delayed messages is used up. The edge then stops spooling them."""
    has_retained_room: bool = True
    """False while the quota of retained messages is nearly full. The edge then spools only those at QoS 0."""


UNORDERED_KINDS = frozenset(
    {*(kind.__name__ for kind in (Join, DescribeCluster, CheckSettings, Heartbeat, Leave)), *BEST_EFFORT}
)
"""Uplink records that may overtake those waiting behind a spool. Their sequence numbers are not checked."""


class EdgeRecord(msgspec.Struct):
    """The durable state of one uplink. The key is the node id."""

    boot: str = ""
    """The latest incarnation."""
    lease_ms: int = 0
    """0 once that incarnation has left or its lease has expired."""
    epoch: int = 0
    """Counts how often a coordinator has begun to serve the node."""
    next_offset: int = 0
    sequence: int = 0
    """The sequence number of the incarnation's last record that took effect."""
    fenced: set[str] = set()
    """Connections that have lost their session, until the edge confirms their end."""
    streams: dict[str, int] = {}
    """The last sequence number of each recent spool stream, oldest stream first. It outlives incarnations."""
    refused_version: int | None = None
    """The incarnation's version, if it got no lease because of that."""


def encode_edge(record: EdgeRecord) -> bytes:
    """The record's JSON."""
    return msgspec.json.encode(record)


def decode_edge(value: bytes) -> EdgeRecord:
    """Read a record that is not a tombstone; raises `RecordError`."""
    try:
        return msgspec.json.decode(value, type=EdgeRecord)
    except (msgspec.DecodeError, ValueError) as error:
        raise RecordError(f"invalid edge record: {error}") from None
