"""Decides which gateways are lost, from the members of the owners' consumer group. Pure.

A lost gateway's clients must have their wills published and their sessions released. Doing that to a healthy gateway
would announce the death of thousands of connected devices (I8). Each coordinator is a member of the group under the
client id `<node>:<incarnation>`, so a missing member is the sign of a loss. But it is not proof.

For example, the broker that coordinates the group fails. gw1 and gw2 both drop out; gw1 finds the new coordinator after
two seconds, and gw2, whose request hangs until it times out, after twelve. For ten seconds gw1 sees a group without
gw2. It has also seen its own absence and a new coordinator, though, so it trusts no absence for `RECOVERY` seconds.

A node that is back with another incarnation needs no such patience: its old process has certainly ended.
"""

from collections.abc import Callable, Collection

from coordinator.sessions.ownership import Process
from sluicemq.kafka_io.groups.members import GroupMembers

GRACE = 1.0
"""Seconds between Kafka dropping a gateway and its loss."""
RECOVERY = 30.0
"""Seconds after the last sign of Kafka trouble in which no node is lost: three request timeouts and a join."""
_REJOIN = 20
"""Round trips. A slow Kafka extends both limits by the time that a healthy gateway needs to return."""


class AbsenceTracker:
    """Follows the group over time. Times are seconds on a monotonic clock."""

    def __init__(
        self,
        me: Process,
        grace: float = GRACE,
        limit: Callable[[float, float], float] = lambda seconds, _round_trips: seconds,
    ) -> None:
        """`limit` is the cluster's `RoundTrip.limit`."""
        self._me = me
        self._limit = limit
        self._grace = grace
        self._since: dict[Process, float] = {}
        self._coordinator: int | None = None
        self._trusted_at = 0.0
        self.absent: frozenset[Process] = frozenset()
        """The holders that would be lost by now if Kafka had been healthy."""

    @property
    def is_anybody_absent(self) -> bool:
        """Whether a decision is pending."""
        return bool(self._since)

    def disturbed(self, now: float) -> None:
        """This gateway has had trouble with Kafka, so the others may have, too."""
        self._trusted_at = now + RECOVERY

    def judge(self, group: GroupMembers | None, holders: Collection[Process], now: float) -> set[Process]:
        """The holders that are lost.

        Args:
            group: None if Kafka did not describe it.
            holders: The gateways that held sessions before the group was described.
            now: When it was described.
        """
        members = processes_of(group)
        has_joined = self._coordinator is not None
        if group is None or self._me not in members:
            if group is None or has_joined:
                self.disturbed(now)
            self._since = {}
            self.absent = frozenset()
            return set()
        if has_joined and group.coordinator != self._coordinator:
            self.disturbed(now)
        self._coordinator = group.coordinator
        self._since = {
            process: self._since.get(process, now) for process in holders if process not in members
        }
        margin = self._limit(0, _REJOIN)
        self.absent = frozenset(
            process for process, since in self._since.items() if now >= since + self._grace + margin
        )
        restarted = {node for node, _ in members}
        lost = {process for process in self._since if process[0] in restarted}
        return lost | self.absent if now >= self._trusted_at + margin else lost


def processes_of(group: GroupMembers | None) -> set[Process]:
    """The gateways in a group."""
    names = (name.partition(":") for name in (group.client_ids if group else ()))
    return {(node, incarnation) for node, _, incarnation in names}
