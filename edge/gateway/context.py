"""What the components of one edge share."""

from dataclasses import dataclass, field

from edge.gateway.link.clock import ClusterClock
from edge.gateway.link.downlinks import Downlinks
from edge.gateway.settings.config import GatewayConfig
from edge.gateway.spool.spool import Spool
from sluicemq.contracts.link.port import Link
from sluicemq.telemetry.counters import Counters


@dataclass
class EdgeContext:
    """An edge's identity and its link. A spooling edge sets `incarnation` and `has_store` at each join."""

    config: GatewayConfig
    incarnation: str
    """The incarnation; with a coordinator in the same process, that coordinator's."""
    counters: Counters
    link: Link
    messages: Downlinks
    """Reads the node's topics that carry messages."""
    control: Downlinks
    """Reads those that carry answers, so that they never wait behind a backlog of messages."""
    has_store: bool
    """Whether the cluster keeps sessions beyond their connections."""
    spool: Spool | None = None
    clock: ClusterClock = field(default_factory=ClusterClock)
