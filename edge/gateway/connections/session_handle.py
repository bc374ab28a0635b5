"""A connection's claim on its session.

    HELD ──► REQUESTED ──► CONNECTED ──► ENDING ──► OVER

The owner receives `ConnectionEnded` after ENDING, so the client's next connection follows all writes of this one.
"""

import time
import uuid
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import count

from sluicemq.contracts.presence_record import ABANDONED
from sluicemq.contracts.session_event import DEVICE, NEVER, Subscription

# A random id per connection would cost more than the rest of the handle.
_PREFIX = uuid.uuid4().hex
_NUMBERS = count(1)


def new_connection_id() -> str:
    """An id that is unique in the cluster."""
    return f"{_PREFIX}-{next(_NUMBERS)}"


class Phase(Enum):
    """The states of a handle."""

    HELD = auto()
    """Waits for an older connection of the same client on this node to end, or for a spooling edge's link."""
    REQUESTED = auto()
    """Waits for the session owner's answer."""
    CONNECTED = auto()
    ENDING = auto()
    """Waits until the connection's writes are durable."""
    OVER = auto()


_NEXT: dict[Phase, tuple[Phase, ...]] = {
    Phase.HELD: (Phase.REQUESTED, Phase.OVER),  # OVER: it was rejected, or closed while the edge was offline
    Phase.REQUESTED: (Phase.CONNECTED, Phase.OVER),  # OVER: likewise, or the edge's lease has expired
    Phase.CONNECTED: (
        Phase.ENDING,
        Phase.OVER,
    ),  # OVER: a spooling edge registers it again, with a new handle
    Phase.ENDING: (Phase.OVER,),
    Phase.OVER: (),
}


@dataclass(slots=True, eq=False)
class SessionHandle:
    """The session state of one connection."""

    client_id: str
    client_type: str = DEVICE
    clean_start: bool = True
    is_assigned: bool = False
    """Whether the server chose the client id."""
    expiry: int = 0
    """Seconds that the session outlives the connection."""
    requested_expiry: int | None = None
    """From an MQTT 5 CONNECT."""
    max_expiry: int = NEVER
    is_persistent: bool = False
    """Whether the session had an expiry at CONNECT, or was resumed. A DISCONNECT does not change it."""
    warning: str = ""
    """Shown to administrators with the session."""
    is_integration: bool = False
    """Whether its CONNECT says so (sluicemq.contracts.integration_session)."""
    id: str = field(default_factory=new_connection_id)
    """The connection id, unique in the cluster."""
    phase: Phase = Phase.HELD
    """Change it with `enter`."""
    connected_at: float = field(default_factory=time.monotonic)
    granted_at_ms: int = 0
    """As in its grant; 0 before that."""
    is_provisional: bool = False
    """Whether the client has its CONNACK although its session is not resumed yet; only on a spooling edge."""
    session_present: bool = False
    """As in its CONNACK."""
    is_requested: bool = False
    """Whether a spooling edge knows that the cluster has its `ConnectRequested`."""
    may_precede_will: bool = False
    """Whether the will of an earlier connection may be published after what this one has spooled."""
    subscriptions: tuple[Subscription, ...] = ()
    """The subscriptions of a grant whose last record has not arrived."""
    sent: tuple[int, ...] | None = None
    """Offsets of unacknowledged deliveries, in the persisted log or an APPLICATION's topic. None while those of the
    previous connection still apply."""
    is_sent_partial: bool = False
    queue_floor: int | None = None
    """As in `ConnectionEnded`."""
    end_reason: str = ABANDONED
    """Why it ended, for presence. The default stays if it was never accepted."""
    announced: tuple[int, ...] = ()
    packet_ids: tuple[int, ...] = ()
    """As in its grant."""
    clean_queue: str | None = None
    """For a clean session that has joined a share group, the key of its queue in the persisted log."""

    @property
    def queue(self) -> str:
        """The key of its records in the persisted log."""
        return self.clean_queue or self.client_id

    def enter(self, phase: Phase) -> None:
        """Move to a phase that may follow the present one."""
        if phase not in _NEXT[self.phase]:
            raise RuntimeError(f"a connection cannot go from {self.phase.name} to {phase.name}")
        self.phase = phase

    def prolong(self, expiry: int) -> None:
        """Apply the session expiry of a DISCONNECT."""
        if self.is_persistent:
            self.expiry = min(expiry, self.max_expiry)
