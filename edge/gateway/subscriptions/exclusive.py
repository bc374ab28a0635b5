"""Claims exclusive filters for this node's clients (ADR 20).

The session's owner is notified before the claim is written, even for a clean session, so that it can end the claim if
this node is lost. A stored claim may therefore never have won, and a resumed session claims again.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.link.replies import ask, reply
from edge.gateway.subscriptions.registry import Registry
from edge.gateway.subscriptions.writer import PendingWrites, SubscriptionWriter
from edge.mqtt import packets
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.integration_session import TOPIC_PREFIX
from sluicemq.contracts.link.port import Link, Result
from sluicemq.contracts.link.subscriptions import CheckClaim, Holder
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import CLAIMED, HELD
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, is_exclusive, parse_exclusive
from sluicemq.telemetry.background import watched

log = logging.getLogger(__name__)

_ATTEMPTS = 3  # while the filter turns out to be free: its holder has just left, or the claim was deleted


class Exclusive:
    """Writes claims, and asks the coordinator whether they won."""

    def __init__(
        self,
        link: Link,
        registry: Registry,
        writer: SubscriptionWriter,
        revoke: Callable[[Connection, str], None],
        *,
        is_enabled: bool,
    ) -> None:
        """`revoke` ends a connection's exclusive subscription, as UNSUBSCRIBE does."""
        self._link = link
        self._registry = registry
        self._writer = writer
        self._revoke = revoke
        self._is_enabled = is_enabled
        self._tasks: set[asyncio.Task[bool]] = set()
        self._renewals: dict[tuple[Connection, str], asyncio.Task[bool]] = {}
        """The latest of the tasks that renew each claim."""

    async def claim(self, connection: Connection, filters: Iterable[str]) -> dict[str, int]:
        """Claim filters concurrently; returns the reason codes of those that are rejected."""
        invalid: dict[str, int] = {}
        wanted: dict[str, Awaitable[bool]] = {}
        for filter in dict.fromkeys(filters):
            if not (self._is_enabled or _is_election(connection, filter)) or not _is_valid(filter):
                invalid[filter] = ReasonCode.TOPIC_FILTER_INVALID
            elif not self._registry.local.holds(connection, filter):
                wanted[filter] = self._claim(connection, filter)
            elif (renewal := self._renewals.get((connection, filter))) is not None:
                wanted[filter] = asyncio.shield(renewal)  # the session's claim may never have won
        outcomes = await asyncio.gather(*wanted.values())
        taken = [filter for filter, won in zip(wanted, outcomes, strict=True) if not won]
        return invalid | dict.fromkeys(taken, ReasonCode.QUOTA_EXCEEDED)

    def claim_again(self, connection: Connection, filter: str) -> None:
        """Renew a held claim. If another client has the filter by now, revoke it and disconnect."""
        task = watched(asyncio.create_task(self._claim_again(connection, filter)))
        self._tasks.add(task)
        self._renewals[connection, filter] = task
        task.add_done_callback(partial(self._forget, (connection, filter)))

    def stop(self) -> None:
        """Abandon the renewals."""
        for task in self._tasks:
            task.cancel()

    def _forget(self, claim: tuple[Connection, str], task: asyncio.Task[bool]) -> None:
        self._tasks.discard(task)
        if self._renewals.get(claim) is task:
            del self._renewals[claim]

    async def _claim(self, connection: Connection, filter: str) -> bool:
        writer = self._writer
        claim = Subscription(filter, HELD)
        if _is_election(connection, filter):
            # A standby keeps asking, and any record in the subscription log causes a rollover of the router.
            answer = await ask(self._link, CheckClaim(connection.client_id, filter))
            if answer.holder is Holder.OTHER:
                return False
        if not _is_open(connection):
            return False
        reported: Result = await reply(partial(writer.report_claim, connection, claim))
        if reported.error is not None:
            return False
        if await self._wins(connection, filter, partial(_is_open, connection)) and _is_open(connection):
            self._registry.add(connection, claim)
            writer.put(connection, claim)
            return True
        writer.delete(connection, filter)
        withdrawn = asyncio.Event()
        writes = PendingWrites(withdrawn.set)
        writer.report_removed(connection, [filter], writes.expect)
        writes.done()
        await withdrawn.wait()
        return False

    async def _claim_again(self, connection: Connection, filter: str) -> bool:
        def is_wanted() -> bool:
            return _is_open(connection) and self._registry.local.holds(connection, filter)

        won = await self._wins(connection, filter, is_wanted)
        if not is_wanted():
            return False
        if won:
            self._writer.put(connection, Subscription(filter, HELD))
            return True
        client_id = connection.client_id
        log.warning("Client %r has lost %r", client_id[:80], filter[:80], extra={"client": client_id})
        self._revoke(connection, filter)
        connection.disconnect_soon(ReasonCode.QUOTA_EXCEEDED)  # MQTT has no other way to report it
        return False

    async def _wins(self, connection: Connection, filter: str, is_wanted: Callable[[], bool]) -> bool:
        for _ in range(_ATTEMPTS):
            if not is_wanted():
                break
            written: Result = await reply(
                partial(self._writer.put, connection, Subscription(filter, CLAIMED))
            )
            if written.error is not None:
                break
            answer = await ask(self._link, CheckClaim(connection.client_id, filter))
            if answer.holder is not Holder.NOBODY:
                return answer.holder is Holder.CLAIMANT
        return False


def unwrapped(wanted: packets.Subscription) -> packets.Subscription:
    """The subscription that delivers messages: for an exclusive one, that to the filter without its prefix."""
    plain = parse_exclusive(wanted.filter)
    return replace(wanted, filter=plain) if plain else wanted


def _is_election(connection: Connection, filter: str) -> bool:
    handle = connection.handle
    return filter.startswith(EXCLUSIVE_PREFIX + TOPIC_PREFIX) and handle is not None and handle.is_integration


def _is_open(connection: Connection) -> bool:
    return not connection.is_fenced and connection.core.state is not State.CLOSED


def _is_valid(filter: str) -> bool:
    plain = parse_exclusive(filter) or ""
    return bool(plain) and not is_group(plain) and not is_exclusive(plain)
