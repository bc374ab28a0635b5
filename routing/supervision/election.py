"""Decides from the order of heartbeats in Kafka which router is active. No I/O.

A standby must take over within seconds when the active router dies, but not whenever Kafka hiccups. For example, A
routes and B stands by, and both write four heartbeats a second. If A dies, B reads six of its own heartbeats with none
of A's between them, and claims the role. Its term is the offset at which it decided, so of two claims the later one
wins. If Kafka stalls for ten seconds instead, B's own heartbeats do not come back either, and it counts no silence at
all.

Safety does not depend on the result, because generations may overlap (generations.py). A wrong suspicion costs about
as much as a rollover.

Time is counted in *ticks*: this router's own heartbeats as they come back from the log. While Kafka or this process
is stalled there are none, so nobody is suspected. A slow Kafka returns them in bursts, so a suspicion also takes
`SILENT_TICKS` separate bursts, which are at least a round trip apart (I17).
"""

import uuid
from dataclasses import dataclass

from sluicemq.contracts.router_record import ROUTING, STANDBY, STARTING, YIELDING, Heartbeat

TICK_SECONDS = 0.25
SILENT_TICKS = 6
"""A router without a heartbeat for this long is presumed dead."""
LATE_SECONDS = 1.0
"""A longer gap between ticks is a disturbance that may affect the other routers too."""
GRACE_TICKS = 40
"""Replaces `SILENT_TICKS` after a disturbance, since clients find a new partition leader seconds apart. A standby
routes meanwhile, without claiming the role."""
STEADY_TICKS = 80
"""Until this long after a disturbance, a stuck or failed query is blamed on Kafka."""
CONTEST_TICKS = 120
"""How long a successor may take to catch up beside a predecessor that has returned. It must not withdraw at once: the
predecessor may be about to stop at a fence."""
CAUTIOUS_TICKS = 1_200
"""Each such contest doubles the tolerated silence for this long, so that repeated short stalls cause no flapping."""


@dataclass
class _Peer:
    heartbeat: Heartbeat
    timeout_ticks: int
    heard_at_burst: int
    silence: int = 0


class Election:
    """One router's view. One thread calls `observe`; any may use the attributes."""

    def __init__(self, *, is_contested: bool = True) -> None:
        """An uncontested election is won from the start, and needs no heartbeats."""
        self._incarnation = uuid.uuid4().hex
        self._term = None if is_contested else 0
        self._peers: dict[str, _Peer] = {}
        self._ticks = 0
        self._steady_ticks = STEADY_TICKS
        self._bursts = 0
        self._contest_ticks = 0
        self._cautious_until = 0
        self._timeout_ticks = SILENT_TICKS
        self._is_unfit = False
        self.ticked_at: float | None = None
        self.is_contested = is_contested
        self.has_met_peer = False
        self.is_caught_up = False
        """Set by the supervisor while its query routes current messages."""
        self.is_failing = False
        """Set by the supervisor between a failed query and the next."""
        self.is_leaving = False
        """Set when the process is to end."""
        self.is_stuck = False
        """Set by the watchdog."""

    @property
    def is_won(self) -> bool:
        """Whether this router has the active role. It keeps it until a successor has caught up."""
        return self._term is not None

    @property
    def is_lost(self) -> bool:
        """Whether another router has the active role, and this one does not."""
        return not self.is_won and self._has_peer(STARTING, ROUTING)

    @property
    def hears_active_router(self) -> bool:
        """Whether another router has the active role and still sends heartbeats. Grace periods do not count."""
        heard = (peer for peer in self._peers.values() if not self._is_silent(peer, self._timeout_ticks))
        return not self.is_won and any(peer.heartbeat.state in (STARTING, ROUTING) for peer in heard)

    @property
    def is_disturbed(self) -> bool:
        """Whether Kafka, or this process, has stalled recently."""
        return self._steady_ticks < STEADY_TICKS

    @property
    def has_successor(self) -> bool:
        """Whether another router can take over, or is doing so."""
        return self._has_peer(STANDBY, STARTING, ROUTING)

    def heartbeat(self) -> Heartbeat:
        """What this router announces now."""
        if self.is_leaving or self._is_unfit:
            state = YIELDING
        elif self.is_won:
            state = ROUTING if self.is_caught_up else STARTING
        else:
            state = STANDBY
        return Heartbeat(self._incarnation, state, self._term)

    def observe(self, heartbeat: Heartbeat, offset: int, now: float) -> None:
        """Apply the next heartbeat of the log; `now` is monotonic."""
        if heartbeat.boot == self._incarnation:
            self._tick(now)
            self._note_contest()
            self._decide(offset)
            return
        known = self._peers.get(heartbeat.boot)
        # A grace period shrinks gradually: a single heartbeat may be an old one that was held up.
        timeout_ticks = max(self._timeout_ticks, known.timeout_ticks - SILENT_TICKS if known else 0)
        peer = _Peer(heartbeat, timeout_ticks, self._bursts)
        self._peers = self._peers | {heartbeat.boot: peer}  # other threads iterate
        self.has_met_peer = True

    def _tick(self, now: float) -> None:
        is_late = self.ticked_at is not None and now - self.ticked_at > LATE_SECONDS
        starts_burst = self.ticked_at is None or now - self.ticked_at > TICK_SECONDS / 2
        if starts_burst:
            self._bursts += 1
        self.ticked_at = now
        self._ticks += 1
        self._steady_ticks = 0 if is_late else self._steady_ticks + 1
        self._is_unfit = (self.is_failing or self.is_stuck) and not self.is_disturbed
        for peer in self._peers.values():
            peer.silence += 1
            if is_late:
                peer.timeout_ticks = GRACE_TICKS
        self._peers = {
            incarnation: peer
            for incarnation, peer in self._peers.items()
            if not self._is_silent(peer, peer.timeout_ticks)
        }

    def _is_silent(self, peer: _Peer, ticks: int) -> bool:
        return peer.silence >= ticks and self._bursts - peer.heard_at_burst >= SILENT_TICKS

    def _note_contest(self) -> None:
        states = {self.heartbeat().state, *(peer.heartbeat.state for peer in self._peers.values())}
        self._contest_ticks = self._contest_ticks + 1 if {STARTING, ROUTING} <= states else 0
        if self._contest_ticks == 3:  # an ordinary change of roles can look like one for a tick or two
            self._timeout_ticks = min(GRACE_TICKS, 2 * self._timeout_ticks)
            self._cautious_until = self._ticks + CAUTIOUS_TICKS
        elif self._ticks >= self._cautious_until:
            self._timeout_ticks = SILENT_TICKS

    def _decide(self, offset: int) -> None:
        own = self.heartbeat()
        if own.state == STANDBY:
            if self._bursts >= SILENT_TICKS and not self.is_lost:
                self._term = offset
        elif any(self._supersedes(peer.heartbeat, own) for peer in self._peers.values()):
            self._term = None

    def _has_peer(self, *states: str) -> bool:
        return any(peer.heartbeat.state in states for peer in self._peers.values())

    def _supersedes(self, other: Heartbeat, own: Heartbeat) -> bool:
        is_later = (other.term or 0) > (own.term or 0)
        if other.state == STARTING:
            return is_later and own.state == STARTING
        has_failed = own.state == YIELDING or (own.state == STARTING and self._contest_ticks >= CONTEST_TICKS)
        return other.state == ROUTING and (is_later or has_failed)
