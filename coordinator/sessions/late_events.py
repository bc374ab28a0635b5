"""Rules for the events of a node that was cut off while its client continued elsewhere. Pure."""

from __future__ import annotations

from contracts.session_event import ConnectRequested
from contracts.session_record import SessionRecord

LATE_MS = 2_000
"""A younger CONNECT is ordered by the log alone, so clock skew below this rejects no client."""


def is_superseded(connect: ConnectRequested, session: SessionRecord, now_ms: int) -> bool:
    """Whether a CONNECT was delayed, and its client has since connected to another node."""
    if now_ms - connect.received_at_ms <= LATE_MS:
        return False
    others = [(session.node, session.connected_at_ms)]
    if session.pending is not None:
        others.append((session.pending.node, session.pending.received_at_ms))
    return any(node != connect.node and at_ms > connect.received_at_ms for node, at_ms in others)
