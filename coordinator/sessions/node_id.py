"""Checks that no running node has this coordinator's node id.

A killed gateway stays in the owners' group until its session times out. A member that outlasts that is alive.
"""

import asyncio
import time

from coordinator.errors import DuplicateNodeError
from coordinator.leases import Leases
from coordinator.sessions.membership import processes_of
from coordinator.sessions.ownership import Process
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.groups.members import GroupDescriber

_INTERVAL = 0.1  # seconds between queries
_MARGIN = 2.0  # seconds that the coordinator may be late in expiring a session


async def await_sole_use(describer: GroupDescriber, me: Process, session_timeout: float) -> None:
    """Return once no other member of the group has this node id.

    Raises:
        DuplicateNodeError: Another gateway keeps using it.
        KafkaNotReadyError: Kafka did not describe the group, or the group kept rebalancing.
    """
    node, incarnation = me
    stable_since = time.monotonic()
    coordinator = None
    began_at = stable_since
    limit = describer.round_trip.limit
    while (now := time.monotonic()) - began_at < limit(START_SECONDS + 2 * session_timeout, 30):
        group = await asyncio.to_thread(describer.describe)
        if group is not None and not any(n == node and b != incarnation for n, b in processes_of(group)):
            return
        if group is None or not group.is_stable or group.coordinator != coordinator:
            # A rebalance or a new coordinator restarts the session timers.
            stable_since = time.monotonic()
            coordinator = group.coordinator if group else None
        elif now - stable_since > limit(session_timeout + _MARGIN):
            raise DuplicateNodeError(
                f"Node id {node} is in use by a running gateway. "
                "Stop that gateway, or give this one another id with --node or TB_SERVICE_ID."
            )
        await asyncio.sleep(_INTERVAL)
    raise KafkaNotReadyError(
        f"Cannot check that node id {node} is free: Kafka does not report a stable group of gateways. "
        "Check that every broker is reachable from this host."
    )


async def check_not_leased(leases: Leases, node: str) -> None:
    """Check that no edge holds a lease on this node id.

    Raises:
        DuplicateNodeError: One does.
    """
    # An open transaction can hide the newest leases until a coordinator, perhaps this one, has started.
    if not await asyncio.to_thread(leases.catch_up):
        await asyncio.to_thread(leases.catch_up)
    if any(holder == node for holder, _ in leases.holders):
        raise DuplicateNodeError(
            f"Node id {node} is leased by an edge. Stop that edge, or let a running coordinator expire its lease, "
            "or give this node another id with --node or TB_SERVICE_ID."
        )
