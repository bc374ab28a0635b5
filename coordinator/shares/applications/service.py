"""Runs a dispatcher for each APPLICATION share group that has a member at one of this coordinator's edges."""

import asyncio
import logging
from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from coordinator.context import CoordinatorContext
from coordinator.services import Answer, Peer
from coordinator.shares.applications.dispatcher import GroupDispatcher
from coordinator.shares.applications.members import Member, Members
from coordinator.shares.applications.start_offsets import StartOffsets
from coordinator.subscriptions.service import SubscriptionService
from sluicemq.contracts.link.application_shares import (
    JoinShare,
    LeaveShare,
    PrepareShare,
    ShareLeft,
    SharePrepared,
    ShareRejection,
    parse_group,
)
from sluicemq.contracts.link.leases import Fence
from sluicemq.telemetry.health import Failure

log = logging.getLogger(__name__)

# Limits for each remote edge.
MAX_GROUPS = 256  # each costs threads and Kafka clients
_MAX_MEMBERS = 10_000  # of one group
_MAX_LOOKUPS = 1_000
_MAX_FENCED = 10_000


@dataclass
class _Edge:
    groups: dict[str, set[str]] = field(default_factory=dict)
    """Group → connection ids."""
    fenced: deque[str] = field(default_factory=lambda: deque(maxlen=_MAX_FENCED))
    """After a stall, the edge may still send joins for these connections."""
    lookups: set[asyncio.Task[None]] = field(default_factory=set)
    threads: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(2))

    def is_full(self, group: str) -> bool:
        members = self.groups.get(group)
        return len(self.groups) >= MAX_GROUPS if members is None else len(members) >= _MAX_MEMBERS


class ApplicationShares:
    """The coordinator's side of `sluicemq.contracts.link.application_shares`."""

    def __init__(self, context: CoordinatorContext, subscriptions: SubscriptionService) -> None:
        self._context = context
        self._subscriptions = subscriptions
        self._offsets = StartOffsets(context.kafka, context.topics)
        self._loop = asyncio.get_running_loop()
        self._edges: defaultdict[Peer, _Edge] = defaultdict(_Edge)
        self._members: dict[str, Members] = {}
        self._dispatchers: dict[str, GroupDispatcher] = {}
        services = context.services
        services.on_query(PrepareShare, self._prepare)
        services.on_request(JoinShare, self._join)
        services.on_query(LeaveShare, self._leave)
        services.on_request(Fence, self._fence)
        services.on_close(self._close)

    def failure(self) -> Failure | None:
        """Why a dispatcher is stalled, if any is. Any thread may call it."""
        failures = (dispatcher.worker.failure() for dispatcher in self._dispatchers.copy().values())
        return next(filter(None, failures), None)

    async def stop(self) -> None:
        """Stop all dispatchers. No request may follow."""
        for peer in list(self._edges):
            self._close(peer)
        for dispatcher in list(self._dispatchers.values()):
            await asyncio.to_thread(dispatcher.worker.stop)

    def _prepare(self, peer: Peer, query: PrepareShare, answer: Answer) -> None:
        edge = self._edges[peer]

        async def look_up() -> None:
            async with edge.threads:
                # No barrier: a member that is too recent for this view has committed the offsets itself.
                is_new = not self._subscriptions.groups.has_applications(query.group)
                answer(
                    SharePrepared(await asyncio.to_thread(self._offsets.prepare, query.group, is_new=is_new))
                )

        if peer.is_remote and (edge.is_full(query.group) or len(edge.lookups) >= _MAX_LOOKUPS):
            answer(SharePrepared(ShareRejection.QUOTA))
        elif self._offsets.is_prepared(query.group):
            answer(SharePrepared())
        else:
            task = self._loop.create_task(look_up())
            edge.lookups.add(task)
            task.add_done_callback(edge.lookups.discard)

    def _join(self, peer: Peer, request: JoinShare) -> None:
        edge = self._edges[peer]
        group = request.group
        if request.connection_id in edge.fenced:
            return
        if peer.is_remote and edge.is_full(group):
            log.warning(
                "Not dispatching %r to %r: edge %s has too many share groups or members. Use another edge.",
                group[:80],
                request.client_id[:80],
                peer.node,
            )
            return
        edge.groups.setdefault(group, set()).add(request.connection_id)
        is_first = group not in self._members
        members = self._members.setdefault(group, Members())
        members.put((peer, request.connection_id), Member(request.client_id, request.qos, peer.node))
        if is_first:
            previous = self._dispatchers.get(group)
            self._dispatchers[group] = GroupDispatcher(
                self._context, self._subscriptions, parse_group(group), members, previous
            )

    def _leave(self, peer: Peer, query: LeaveShare, answer: Answer) -> None:
        left = partial(self._loop.call_soon_threadsafe, answer, ShareLeft())
        self._remove(peer, query.connection_id, query.group, left)

    def _fence(self, peer: Peer, request: Fence) -> None:
        edge = self._edges[peer]
        edge.fenced.append(request.connection_id)
        for group in list(edge.groups):
            self._remove(peer, request.connection_id, group)

    def _close(self, peer: Peer) -> None:
        for group, connections in list(self._edges[peer].groups.items()):
            for connection_id in list(connections):
                self._remove(peer, connection_id, group)
        for task in self._edges.pop(peer).lookups:
            task.cancel()

    def _remove(
        self, peer: Peer, connection_id: str, group: str, settled: Callable[[], object] = lambda: None
    ) -> None:
        groups = self._edges[peer].groups
        if connection_id not in groups.get(group, ()):
            settled()
            return
        groups[group].remove(connection_id)
        if not groups[group]:
            del groups[group]
        self._members[group].remove((peer, connection_id), settled)
        if not self._members[group]:
            del self._members[group]
            self._dispatchers[group].worker.stopping.set()
