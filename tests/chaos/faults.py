"""The faults, their order for a seed, and the record of an injected one. No I/O."""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from tests.chaos.history import EDGE, STORE
from tests.chaos.plan import Options
from tests.chaos.recovery import Recovery

KILL, TERMINATE = "kill", "terminate"
"""SIGKILL or SIGTERM, then a restart."""
STOP = "stop"
"""SIGSTOP, then SIGCONT."""
BRIEF_STOP = "brief-stop"
"""The same for about the failure detection time, so that the router resumes during a takeover."""
STALL = "stall"
"""The Kafka link holds back all traffic, then delivers it, even that of connections closed meanwhile."""
RESET = "reset"
"""The Kafka link loses the traffic in flight, and resets all connections for a while."""
OUTAGE = "outage"
"""A stall or reset that outlasts an edge's lease or a gateway's group session."""
OFFLINE_KILL = "offline-kill"
"""SIGKILL and a restart during a stall or reset."""
SLOW = "slow"
"""Every component's Kafka link has a round trip of a second."""
STARVE = "starve"
"""SIGSTOP and SIGCONT in quick succession, which leave the component a tenth of the time."""
HANDOVER = "handover"
"""A share dispatcher's link stalls during a write, and returns while its successor catches up."""
REMOVE = "remove"
"""`nodes drain`, a stop and `nodes remove`. The node is then added again."""
ROLLBACK = "rollback"
"""The store is replaced by an older replica."""
DENY = "deny"
"""The store denies a command in the middle of a write."""
STORM = "storm"
"""Many impatient devices arrive at once. No component fails."""

SEEDS_FOR_ALL = 5
"""So many consecutive seeds begin with every fault between them."""

_KINDS = {
    "gateway": (KILL, STOP, STARVE, STALL, RESET, OUTAGE, HANDOVER, REMOVE),
    "edge": (KILL, STOP, STARVE, STALL, RESET, OUTAGE, REMOVE),
    "spool": (KILL, STOP, STALL, RESET, OUTAGE, OFFLINE_KILL),
    "spool-qos2": (KILL, STALL, OUTAGE, OFFLINE_KILL),
    "router": (KILL, TERMINATE, STOP, BRIEF_STOP, STARVE, STALL, RESET),
    "sink": (KILL, STOP, STARVE, STALL, RESET),
    "kafka": (KILL, STOP, STARVE, SLOW),
    "valkey": (KILL, STOP, ROLLBACK, DENY),
}
_LEADING = (HANDOVER, REMOVE, ROLLBACK, DENY)
"""No other fault resembles these, so even a slow machine must reach them."""
_MOST_BEFORE_STORM = 4
"""Few enough faults for a short run to reach its storm."""
_ROLES = {"spool": EDGE, "spool-qos2": EDGE, "valkey": STORE}


@dataclass(frozen=True)
class Fault:
    """A kind of failure of a kind of component."""

    target: str
    kind: str

    def __str__(self) -> str:
        return f"{self.target}:{self.kind}"

    @property
    def role(self) -> str:
        """The target's role in a history."""
        return _ROLES.get(self.target, self.target)


FLEET_STORM = Fault("fleet", STORM)
"""It is not among `all_faults`, which seeds divide between them: every seed has one."""


@dataclass
class Injection:
    """A fault that was injected, and its observed effects. Times are seconds since the run began."""

    fault: Fault
    component: str
    at: float
    lasted: float = 0.0
    kafka_connections: int = 0
    """Open when the link failed."""
    caught_qos2: bool = False
    """Whether a gateway's link failed during the produce request of a QoS 2 message."""
    clients_moved: int = 0
    """Clients of the node that another one accepted during the fault."""
    acknowledged_offline: int = 0
    """Messages that the edge both received and acknowledged without its link."""
    delivered_meanwhile: int = 0
    """Messages both sent and delivered while Kafka was slow or the component was starved."""
    successor: str = ""
    """The coordinator that took over a share group."""
    bytes_lost: int = 0
    """The writes that the store's replica lacked."""
    denied: Sequence[str] = ()
    """The store's commands that failed."""
    devices_admitted: int = 0
    """The devices of a storm that got in."""
    connects_given_up: int = 0
    """Their attempts that outlasted their patience."""
    failover_seconds: float | None = None
    """Until the standby was active and a new message had been delivered."""
    recovery: Recovery | None = None
    """Measured only while clients stay connected."""

    def __str__(self) -> str:
        return f"{self.fault} ({self.component})"

    @property
    def effects(self) -> str:
        """The effects in words."""
        counts = {
            "Kafka connections": self.kafka_connections,
            "clients moved": self.clients_moved,
            "acknowledged offline": self.acknowledged_offline,
            "delivered meanwhile": self.delivered_meanwhile,
            "bytes of writes lost": self.bytes_lost,
            "devices admitted": self.devices_admitted,
            "connects given up": self.connects_given_up,
        }
        effects = [f"{count} {name}" for name, count in counts.items() if count]
        if self.caught_qos2:
            effects.append("caught a QoS 2 write")
        if self.successor:
            effects.append(f"{self.successor} took over")
        effects += [f"{command} failed" for command in self.denied]
        if self.failover_seconds is not None:
            effects.append(f"failover in {self.failover_seconds:.1f} s")
        return ", ".join(effects)


def all_faults(targets: Mapping[str, Sequence[str]]) -> list[Fault]:
    """Every fault of the targets that have a component."""
    return [Fault(target, kind) for target, kinds in _KINDS.items() if targets.get(target) for kind in kinds]


def schedule(options: Options, targets: Mapping[str, Sequence[str]]) -> Iterator[Fault]:
    """The faults that the options name, or else endless shuffled rounds of all faults.

    Raises:
        ValueError: A named fault does not exist for these targets.
    """
    faults = all_faults(targets)
    if not options.faults:
        choice = options.random("schedule")
        # A short run has time for only a part of a round, so each seed has its own part first.
        own = faults[options.seed % SEEDS_FOR_ALL :: SEEDS_FOR_ALL]
        first = [fault for fault in own if fault.kind in _LEADING]
        parts = itertools.cycle(
            (
                first,
                [fault for fault in own if fault not in first],
                [fault for fault in faults if fault not in own],
            )
        )
        return (fault for part in parts for fault in choice.sample(part, len(part)))
    by_name = {str(fault): fault for fault in (*faults, FLEET_STORM)}
    try:
        return iter([by_name[name] for name in options.faults])
    except KeyError as error:
        raise ValueError(f"This stack has no fault {error}: choose from {', '.join(by_name)}.") from None


def with_storm(options: Options, faults: Iterator[Fault]) -> Iterator[Fault]:
    """Add one storm to shuffled faults, at an early place that the seed chooses. Named faults stay as they are."""
    if options.storm_devices and not options.faults:
        yield from itertools.islice(faults, options.random("storm").randint(0, _MOST_BEFORE_STORM))
        yield FLEET_STORM
    yield from faults
