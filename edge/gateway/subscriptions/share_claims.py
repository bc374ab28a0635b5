"""What precedes a client's first subscription record in a share group.

Persistent APPLICATIONs and other clients have different dispatchers, so one name with both would be two groups that
each get every message. A client therefore first writes a claim, which routes nothing. The subscription log orders the
claims of a name, and the later kind is refused (`coordinator.subscriptions.groups`).

A clean session also gets a queue for the group's messages, and its owner learns of the membership. The owner ends it
and returns the queue if this node is lost.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.link.replies import ask, reply
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.writer import SubscriptionWriter, kind_of
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.link.port import Link, Result
from sluicemq.contracts.link.subscriptions import CheckClaim, Holder
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.subscription_record import APPLICATION_KIND, NODE_KIND

log = logging.getLogger(__name__)

_ATTEMPTS = 3  # while the name turns out to be free: the other kind has just left, or the claim was deleted


class ShareClaims:
    """The caller replaces each successful claim by its subscription."""

    def __init__(self, link: Link, registry: Registry, writer: SubscriptionWriter) -> None:
        self._link = link
        self._registry = registry
        self._writer = writer
        self.open_queue: Callable[[Connection], Awaitable[None]] | None = None
        """Gives a clean session its queue, unless it has one. None without a session store."""

    async def claim(self, connection: Connection, groups: Iterable[str]) -> dict[str, int]:
        """Claim groups concurrently; returns the reason codes of those that are rejected."""
        groups = list(dict.fromkeys(groups))
        new = [group for group in groups if not self._registry.local.holds(connection, group)]
        kind = kind_of(connection)
        claims = asyncio.gather(*(self._claim(connection, group) for group in new))
        is_ready = await self._prepare_clean(connection, new) if new and kind == NODE_KIND else True
        rejected: dict[str, int] = {
            group: reason for group, reason in zip(new, await claims, strict=True) if reason
        }
        rejected |= await self._registry.shares.prepare(
            group for group in groups if kind == APPLICATION_KIND and group not in rejected
        )
        if kind == NODE_KIND and (not is_ready or connection.core.state is State.CLOSED):
            rejected = dict.fromkeys(new, ReasonCode.UNSPECIFIED_ERROR)
        if withdrawn := [group for group in new if group in rejected]:
            for group in withdrawn:
                self._writer.delete(connection, group)
            if kind == NODE_KIND:
                self._writer.report_removed(connection, withdrawn, lambda: lambda _: None)
        return rejected

    async def _prepare_clean(self, connection: Connection, groups: list[str]) -> bool:
        report = partial(self._writer.report_claim, connection)
        reports: list[asyncio.Future[Result]] = [
            reply(partial(report, Subscription(group))) for group in groups
        ]
        if self.open_queue is not None:
            await self.open_queue(connection)
        return all(result.error is None for result in await asyncio.gather(*reports))

    async def _claim(self, connection: Connection, group: str) -> ReasonCode | None:
        """Returns the reason for a rejection."""
        for _ in range(_ATTEMPTS):
            written: Result = await reply(partial(self._writer.claim_group, connection, group))
            if written.error is not None:
                return ReasonCode.UNSPECIFIED_ERROR
            holder = (await ask(self._link, CheckClaim(connection.client_id, group))).holder
            if holder is Holder.CLAIMANT:
                return None
            if holder is Holder.OTHER:
                log.warning(
                    "Rejected the subscription of %r to %r: a share group is either of persistent APPLICATIONs or of "
                    "other clients, and this one has members of the other kind. Use another group name",
                    connection.client_id[:80],
                    group[:80],
                    extra={"client": connection.client_id},
                )
                return ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR
        return ReasonCode.UNSPECIFIED_ERROR
