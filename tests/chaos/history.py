"""What the clients of a run sent and received, and what failed meanwhile. Plain data, which judges nothing.

Times are seconds since the run began, on the clients' one clock.
"""

import math
import sys
from collections.abc import Container
from dataclasses import dataclass, field

from sluicemq.contracts.presence_record import PresenceChange

NEVER = math.inf
"""The time of what has not happened."""
AFTERMATH = 10.0
"""Seconds for which a failure counts after its end: a gateway is declared lost up to 9 s after its death."""
CLOCK_ERROR = 1.0
"""Seconds by which an edge can misjudge the cluster's time while Kafka is slow."""

ROLES = GATEWAY, EDGE, ROUTER, SINK, KAFKA, STORE = "gateway", "edge", "router", "sink", "kafka", "store"
DROPPED, DISCONNECTED, ABANDONED = "dropped", "disconnected", "abandoned"
"""How a client ends a connection: with a TCP reset, with DISCONNECT, or by leaving it open and unread."""
CLOSED = "closed by the gateway or a keep-alive timeout"
OVERFLOWED = f"{CLOSED} (0x97)"
"""How the gateway ends an MQTT 5 client's clean session whose queue is full."""
TAKEN_OVER = f"{CLOSED} (0x8e)"
"""How it ends an MQTT 5 client's connection for a newer one."""
GIVEN_UP = "given up before the CONNACK"
ANSWERS = CONNACK, SUBACK, PUBACK, MESSAGE, SHARED = (
    "CONNACK",
    "SUBACK",
    "PUBACK",
    "message",
    "shared message",
)
"""What a bystander waits for."""

HOOK_MARK = b"!"
"""What the transformation of a run with hooks appends to each payload."""

_PAYLOAD_BYTES = 68


@dataclass(frozen=True)
class Node:
    """Where clients can connect."""

    host: str
    port: int
    is_edge: bool = False
    spools: tuple[int, ...] = ()
    """The QoS levels of persistent sessions that it acknowledges from its spool."""


@dataclass(frozen=True)
class Limits:
    """The cluster's limits for one client, in messages. The defaults are the broker's."""

    stored: int = sys.maxsize
    """The sink's `--limit`: the queue of an offline DEVICE, or of a share group without a connected member."""
    in_flight: int = 1_000
    queued: int = 10_000
    """Behind the in-flight window, in a node's memory."""
    has_few_packet_ids: bool = False
    """Whether they recur within a run, as only a seed can make them."""


@dataclass(frozen=True)
class DropCounts:
    """What the cluster had counted as dropped by some time."""

    at: float
    store: int
    """By the limit `stored`."""
    counters: dict[str, int]
    """Those of the nodes, routers and sinks, each summed over all their processes."""


@dataclass(slots=True)
class Message:
    """One published message, or a will."""

    topic: str
    number: int
    qos: int
    sent_at: float
    sent_through: list[str]
    """The node of each connection that carried it: more than one if the publisher had to resend it."""
    retain: bool = False
    delay: int = 0
    """The seconds after `$delayed/`, or a will's delay; 0 for an ordinary message."""
    acknowledged_at: float = NEVER
    """At QoS 0, when a later publish of the same connection was acknowledged."""
    rejection: int | None = None
    """The reason code of a negative acknowledgement."""
    spooled_by: str | None = None
    """The node that acknowledged it, if that one does so from its spool."""
    delivered_at: float = NEVER
    """When the first subscriber received it from the router, and not as a retained copy."""
    expiry: int = 0
    """Its Message Expiry Interval in seconds; 0 if it has none."""
    tenant: str = field(default="", repr=False)
    """Its payload names it, so that another tenant cannot take it for its own message of the same name."""

    def __str__(self) -> str:
        return f"{self.topic}#{self.number}"

    @property
    def described(self) -> str:
        """Its name and origin."""
        return f"{self} (sent at {self.sent_at:.1f} s through {', '.join(self.sent_through)})"

    @property
    def payload(self) -> bytes:
        """Contains the message's name, so that one search finds it in the timeline and in Kafka."""
        return f" {self} {self.tenant}".encode().ljust(_PAYLOAD_BYTES, b".")

    @property
    def routed_at(self) -> float:
        """When it had been both acknowledged and routed, at the latest."""
        return max(self.acknowledged_at, self.delivered_at)

    @property
    def max_copies(self) -> int:
        """How often the broker may publish it. A resent QoS 1 PUBLISH is a new message [MQTT-4.3.2-5]."""
        return len(self.sent_through) if self.qos == 1 else 1

    def precedes(self, other: Message) -> bool:
        """Whether it must arrive before another message of its topic.

        It need not if the publisher left it in a spool and moved on, or if two nodes' clocks decide which is due first.
        """
        if self.number >= other.number:
            return False
        if self.delivered_at < other.sent_at:
            return True
        if self.delay and self.acknowledged_at + CLOCK_ERROR > other.sent_at:
            return False
        return self.spooled_by is None or all(node == self.spooled_by for node in other.sent_through)


@dataclass(slots=True)
class Connection:
    """A connection on which a CONNECT was sent."""

    node: str
    opened_at: float
    accepted_at: float = NEVER
    session_present: bool = False
    ended_at: float = NEVER
    """When the client stopped using it."""
    end: str = ""
    closed_at: float = NEVER
    """When its socket closed. The broker has to close an abandoned one."""
    will: Message | None = None
    user: str | None = None
    """In a run that checks presence, its user name, which no other connection has."""
    has_clean_start: bool = False
    """Whether it begins a persistent session in place of an earlier one."""
    bad_packet_at: float = NEVER
    """When the client sent a packet for which the broker must close it."""


@dataclass(frozen=True, slots=True)
class SubscriptionOptions:
    """What MQTT 5 adds to a SUBSCRIBE."""

    identifier: int | None = None
    no_local: bool = False
    retain_as_published: bool = False


NO_OPTIONS = SubscriptionOptions()


@dataclass(slots=True)
class Change:
    """A SUBSCRIBE or UNSUBSCRIBE with one filter. A session has one in flight at most."""

    filter: str
    qos: int | None
    """None unsubscribes."""
    sent_at: float
    acknowledged_at: float = NEVER
    is_refused: bool = False
    """Whether it asked for an exclusive filter, and was told that another client has it. Its QoS is then None."""
    options: SubscriptionOptions = NO_OPTIONS


@dataclass(frozen=True, slots=True)
class Arrival:
    """A PUBLISH that a client received, and usually acknowledged at once."""

    topic: str
    number: int
    """-1 for a payload that nobody published."""
    qos: int
    at: float
    connection: int
    """An index into the session's connections."""
    retain: bool = False
    """Whether it has RETAIN because it is the copy for a SUBSCRIBE."""
    dup: bool = False
    pause: float = 0.0
    """The seconds for which the client then read nothing."""
    is_forgotten: bool = False
    """Whether the client never sent its PUBACK."""
    is_unacknowledged: bool = False
    """Whether its PUBACK or PUBCOMP has not reached the node on this connection. Only the simulation can tell."""
    identifiers: tuple[int, ...] = ()
    """Its Subscription Identifiers."""
    keeps_retain: bool = False
    """Whether it has RETAIN although its session asks for no copies."""


@dataclass(frozen=True, slots=True)
class PresenceArrival:
    """A presence message that the run's one subscriber to them received."""

    change: PresenceChange
    at: float
    connection: int
    """An index into that subscriber's connections."""

    def __str__(self) -> str:
        change = self.change
        return f"{change.user}@{change.node} {change.state} ({change.reason}, received at {self.at:.1f} s)"


@dataclass
class Session:
    """A persistent session, or one connection of a clean client. The lists are in the order of time."""

    client: str
    is_persistent: bool
    connections: list[Connection] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    arrivals: list[Arrival] = field(default_factory=list)
    receive_maximum: int | None = None
    is_application: bool = False
    discarded_at: float = NEVER
    """When a persistent session that its client has given up was gone, at the latest."""
    skips_copies: bool = False
    """Whether it has Retain Handling 2. Otherwise a value with Retain As Published looks like a copy."""

    @property
    def is_lasting(self) -> bool:
        """Whether it is persistent, and its client never gives it up."""
        return self.is_persistent and self.discarded_at == NEVER

    @property
    def ended_at(self) -> float:
        """When the client left it for good."""
        return NEVER if self.is_lasting else self.connections[-1].ended_at

    def receiver(self, arrival: Arrival) -> str:
        """Who received a message, where and when."""
        return f"{self.client}@{self.connections[arrival.connection].node} at {arrival.at:.1f} s"


@dataclass
class Failure:
    """A time in which a component was down, slow or cut off."""

    role: str
    """One of `ROLES`. A `GATEWAY` includes a coordinator."""
    component: str
    began_at: float
    ended_at: float = NEVER
    follows_outage: bool = False
    """Whether a node has only been late in finding Kafka again. Then only a takeover may end its sessions (I8)."""
    is_transactional: bool = False
    """Whether a store has neither kept half of a write nor lost a whole one, as Redis can."""

    @property
    def over_at(self) -> float:
        """The end of its aftermath."""
        return self.ended_at + AFTERMATH

    def reaches(self, start: float, end: float) -> bool:
        """Whether it or its aftermath overlaps a period."""
        return self.began_at <= end and start <= self.over_at


@dataclass
class Wait:
    """A bystander's wait for one answer. It is a new clean client, whose topics and share group are its own."""

    client: str
    node: str
    answer: str
    """One of `ANSWERS`."""
    began_at: float
    ended_at: float = NEVER


@dataclass
class LoginVisit:
    """A CONNECT with a client id that several logins use, and what it received."""

    client: str
    node: str
    login: str
    allowed: str
    """The filter that its rules allow."""
    is_entitled: bool
    """Whether the session is this login's, or has been handed over to it."""
    opened_at: float
    accepted_at: float = NEVER
    session_present: bool = False
    is_refused: bool = False
    """Whether its CONNACK said that it is not authorized."""
    received: list[str] = field(default_factory=list)
    """The topics of its messages."""


@dataclass
class Backup:
    """One run of `sluicemq backup`."""

    began_at: float
    ended_at: float
    restored: list[Session] = field(default_factory=list)
    """What the persistent clients, and a new subscriber to the retained topics, found in the restored cluster."""
    is_exact: bool = False
    """Whether the command has said so, because no node was running."""
    unforwarded: list[str] = field(default_factory=list)
    """The edges whose messages the command has said that it does not save."""


@dataclass
class History:
    """Everything that a verdict is based on."""

    nodes: dict[str, Node]
    published: dict[str, list[Message]] = field(default_factory=dict)
    """Each topic's messages, indexed by number."""
    wills: dict[str, list[Message]] = field(default_factory=dict)
    """The same for the wills of all CONNECTs."""
    sessions: list[Session] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)
    offline: list[Failure] = field(default_factory=list)
    """When spooling edges reported that they were offline, for which a busy cluster is enough."""
    began_at: float = NEVER
    """When every client had its session, and the traffic began."""
    aborted_at: float = NEVER
    """When the run was given up, if that was before the final wait for all messages."""
    backups: list[Backup] = field(default_factory=list)
    presence: list[PresenceArrival] | None = None
    """None if the run does not check it."""
    stalls: list[Failure] = field(default_factory=list)
    """Events that may delay messages and excuse nothing else: a storm, or the failure of one Kafka broker of three."""
    limits: Limits = Limits()
    drops: list[DropCounts] | None = None
    """In the order of time; None if the run does not check them."""
    publishers: dict[str, str] = field(default_factory=dict)
    """By topic, the persistent client that publishes it."""
    waits: list[Wait] | None = None
    """Those of bystanders; None if the run has none."""
    has_hooks: bool = field(default=False, repr=False)
    """Whether every payload must arrive with `HOOK_MARK`."""
    logins: list[LoginVisit] | None = None
    """None if no two logins share a client id."""

    def window(self, session: Session) -> int:
        """The most messages that a session can have been sent without having acknowledged them."""
        return min(session.receive_maximum or self.limits.in_flight, self.limits.in_flight)

    def identify(self, topic: str, payload: bytes) -> Message | None:
        """The message or will with exactly this topic and payload, which has passed the hooks once if there are any."""
        if self.has_hooks:
            if not payload.endswith(HOOK_MARK):
                return None
            payload = payload.removesuffix(HOOK_MARK)
        digits = payload.partition(b"#")[2].partition(b" ")[0]
        messages = self.published.get(topic) or self.wills.get(topic, [])
        if digits.isdigit() and int(digits) < len(messages) and messages[int(digits)].payload == payload:
            return messages[int(digits)]
        return None

    def failed(self, start: float, end: float, roles: Container[str], node: str = "") -> list[Failure]:
        """The failures of these roles, and of this node, that reach into a period."""
        return [
            failure
            for failure in self.failures
            if (failure.role in roles or failure.component == node) and failure.reaches(start, end)
        ]
