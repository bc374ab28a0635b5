"""Which nodes are alive: the members of the owners' group, and the edges that hold a lease.

It has a thread of its own, because describing a group waits for every broker.
"""

import threading
import time
from collections.abc import Collection

from coordinator.leases import Leases
from coordinator.sessions.membership import AbsenceTracker, processes_of
from coordinator.sessions.ownership import Process
from sluicemq.kafka_io.groups.members import GroupDescriber

_INTERVAL = 3.0  # seconds; with the query's timeout, less than an outage must last to expire a session
_SOON = 0.3  # seconds, while the result is awaited


class Liveness:
    """Any thread may use it."""

    def __init__(self, describer: GroupDescriber, leases: Leases, me: Process) -> None:
        self.members: frozenset[str] | None = None
        """The node ids in the group as last seen; None until this node has joined."""
        self.joined = threading.Event()
        """Set once this node is a member."""
        self._describer = describer
        self._leases = leases
        self._me = me
        self._absences = AbsenceTracker(me, limit=describer.round_trip.limit)
        self._watched: frozenset[Process] = frozenset()
        self._without_lease: set[Process] = set()
        self._lost: set[Process] = set()
        self._wanted = threading.Event()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="liveness", daemon=True)

    @property
    def edges(self) -> frozenset[str]:
        """The node ids that hold a lease."""
        return frozenset(node for node, _ in self._leases.holders)

    @property
    def live_nodes(self) -> frozenset[str] | None:
        """`members` and `edges`; None until this node has joined."""
        return None if self.members is None else self.members | self.edges

    @property
    def is_anybody_absent(self) -> bool:
        """Whether a loss may be reported soon."""
        return self._absences.is_anybody_absent

    @property
    def absent(self) -> frozenset[Process]:
        """The watched incarnations that are lost, or will be unless they return while Kafka recovers."""
        return self._absences.absent

    def start(self) -> None:
        """Start watching."""
        self._thread.start()

    def stop(self) -> None:
        """Stop watching. Blocks."""
        self._stopping.set()
        self._wanted.set()
        if self._thread.is_alive():
            self._thread.join()

    def responsive(self, nodes: Collection[str]) -> set[str]:
        """Those of the nodes that can take messages now, which excludes a stalled edge (I14)."""
        members = self.members
        if members is None:
            return set(nodes)
        found = {node for node in nodes if node in members or self._leases.is_responsive(node)}
        if len(found) < len(nodes):
            self.look_soon()  # one of them may have just joined
        return found

    def watch(self, processes: frozenset[Process]) -> None:
        """Replace the incarnations whose loss matters."""
        before = self._watched
        self._watched = processes
        if processes - before:
            self.look_soon()

    def look_soon(self) -> None:
        """Describe the group without waiting for the interval."""
        self._wanted.set()

    def disturbed(self) -> None:
        """This node's own group session has expired."""
        self._absences.disturbed(time.monotonic())
        self._lost = set()

    def take_lost(self) -> set[Process]:
        """The losses that the latest check found. Every check reports them again while they are watched."""
        lost = self._lost
        self._lost = set()
        return lost

    def check(self) -> bool:
        """Describe the group once and find losses. Returns whether this node is a member."""
        suspects = self._watched_without_lease()  # first: a node that joins during the query is not absent
        group = self._describer.describe()
        self._lost = self._absences.judge(group, suspects, time.monotonic())
        members = processes_of(group)
        self._without_lease = suspects | members
        if self._me in members:
            self.members = frozenset(node for node, _ in members)
            self.joined.set()
        return self._me in members

    def _watched_without_lease(self) -> set[Process]:
        """A lease precedes its edge's sessions, so its absence is final once the copy has caught up (I8)."""
        suspects = set(self._watched) - self._leases.holders
        if suspects <= self._without_lease:
            return suspects
        if self._leases.catch_up():
            return suspects - self._leases.holders
        self.look_soon()
        return suspects & self._without_lease

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._wanted.clear()
            is_member = self.check()
            if not self._stopping.wait(_SOON) and is_member and not self.is_anybody_absent:
                self._wanted.wait(_INTERVAL - _SOON)
