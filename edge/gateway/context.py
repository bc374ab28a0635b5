"""What the components of one edge incarnation share."""

from __future__ import annotations

from dataclasses import dataclass

from contracts.link.port import Link
from edge.gateway.link.downlinks import Downlinks
from edge.gateway.settings.config import GatewayConfig
from telemetry.counters import Counters


@dataclass(frozen=True)
class EdgeContext:
    """An edge's identity and its connections to the cluster."""

    config: GatewayConfig
    boot: str
    """The incarnation; with a coordinator in the same process, that coordinator's."""
    counters: Counters
    link: Link
    messages: Downlinks
    """Reads the node's topics that carry messages."""
    control: Downlinks
    """Reads those that carry answers, so that they never wait behind a backlog of messages."""
    has_store: bool
    """Whether the cluster keeps sessions beyond their connections."""
