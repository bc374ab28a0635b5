"""Checks each CONNECT against the block list and the providers.

A bounded number of authentications run concurrently. Among those of one client id, the last CONNECT wins: an earlier
one that finishes later is rejected as taken over, unless it turns out to be of another tenant or login.
"""

import asyncio
import logging
import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from functools import partial

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.enhanced_authentication import EnhancedAuthentication
from edge.gateway.access.identities import Identity, identity_of, reason_of
from edge.gateway.access.known_tenants import KnownTenants
from edge.gateway.access.rejected_clients import RejectedClients
from edge.gateway.connections.connection import Connection
from edge.mqtt.events import ConnectReceived
from edge.mqtt.packets import Connect
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.login import OF_ANOTHER_LOGIN, Login
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.mount_points import MountPoint
from sluicemq.identity.answers import ClientType, Failure, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.block_list import BlockList
from sluicemq.identity.chain import OPEN, Chain
from sluicemq.identity.conversation import Proven
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.mount_points import NO_TENANT_NAMED
from sluicemq.identity.waiting import OUTSIDE_WAITS
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

Accept = Callable[[Connection, ConnectReceived], None]

_MOST_AT_A_TIME = (
    2_000  # authentications of a few KB each; a provider with a longer queue would time out anyway
)


@dataclass(frozen=True)
class Entry:
    """The authenticator's dependencies."""

    chain: Chain
    """The initial providers; the authenticator closes them."""
    admitted: Admitted
    counters: Counters
    accept: Accept
    """Receives authenticated CONNECTs."""
    timeout: float
    """Seconds from CONNECT until authentication must be complete."""
    rejected: RejectedClients | None = None
    """None without a database."""
    most_at_a_time: int = _MOST_AT_A_TIME


class Authenticator:
    """Runs one task for each pending authentication."""

    def __init__(self, entry: Entry) -> None:
        self._entry = entry
        self._chain = entry.chain
        self._closing: set[asyncio.Task[None]] = set()
        self.blocked = BlockList(())
        """The current block list."""
        self.tenants = KnownTenants(self.end_refused, self._end_tenant)
        self.revision = 0
        """Counts database changes, so that an authentication can detect that its result may be stale."""
        self._pending: dict[Connection, asyncio.Task[None]] = {}
        self._arrivals: dict[str, list[Connection]] = {}
        self._overtaken: dict[Connection, set[tuple[str, Login]]] = {}
        """For a pending connection, the mount point and login of each later one with its client id that passed."""
        self._is_closed = False
        self.enhanced = EnhancedAuthentication(entry.chain, entry.admitted, entry.timeout)

    def connect(self, connection: Connection, event: ConnectReceived) -> None:
        """Authenticate a CONNECT."""
        packet = event.packet
        connection.client_id = packet.client_id or f"auto-{uuid.uuid4().hex}"  # [MQTT-3.1.3-6]
        attempt = _attempt(connection, packet)
        chain = self._chain
        if self._is_closed:
            connection.turn_away()
            return
        method = packet.properties.authentication_method
        is_open = method is None and chain.is_open
        # Blocks for one tenant wait until a provider has told the client's.
        if self._is_blocked(connection, attempt, "" if is_open else None):
            return
        if is_open:
            self._entry.admitted.add(connection, identity_of(attempt, OPEN))
            self._entry.accept(connection, event)
            return
        if len(self._pending) >= self._entry.most_at_a_time:
            # The clients of a provider that hangs must not use up the room of the others.
            waiting = (
                pending
                for pending in self._pending
                if pending.outside_waits and pending.core.state is not State.CLOSED
            )
            leaving = next(waiting, connection)
            leaving.turn_away()
            if leaving is connection:
                return
        self._arrivals.setdefault(connection.client_id, []).append(connection)
        task = asyncio.get_running_loop().create_task(self._authenticate(connection, event, attempt))
        self._pending[connection] = task
        task.add_done_callback(partial(self._finished, connection, attempt.client_id))

    def ended(self, connection: Connection) -> None:
        """Cancel a closed connection's authentication. List it as rejected if its session's owner has refused it."""
        if connection.core.end_detail == OF_ANOTHER_LOGIN and self._entry.rejected is not None:
            why = f"{OF_ANOTHER_LOGIN} than {connection.login.credentials!r}"
            self._entry.rejected.note(connection.client_id, connection.host, connection.user_name, why)
        if (task := self._pending.get(connection)) is not None:
            task.cancel()
        self.enhanced.ended(connection)
        self._entry.admitted.remove(connection)

    def replace(self, chain: Chain) -> None:
        """Use a new chain. The old one is closed when its pending authentications have finished."""
        former = self._chain
        self._chain = chain
        pending = [*self._pending.values(), *self.enhanced.replace(chain)]
        task = asyncio.get_running_loop().create_task(_close_after(former, pending))
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    def end_refused(self) -> None:
        """Disconnect the clients that could no longer connect, because of the tenants that there are now."""
        for connection, identity in self._entry.admitted:
            if why := self._tenant_refusal(identity):
                self._end(connection, identity, why)

    def _end_tenant(self, mount_point: str, why: str) -> None:
        for connection, identity in self._entry.admitted:
            if identity.mount_point == mount_point:
                self._end(connection, identity, why)

    def _end(self, connection: Connection, identity: Identity, why: str) -> None:
        if connection.core.state is State.CLOSED:
            return
        if connection.login.credentials:
            why = f"{connection.login.credentials}: {why}"
        if self._entry.rejected is not None:
            self._entry.rejected.note(connection.client_id, identity.address, identity.username, why)
        connection.core.end_detail = why
        self._entry.admitted.end(connection, ReasonCode.NOT_AUTHORIZED)

    async def close(self) -> None:
        """Turn away pending and future CONNECTs."""
        self._is_closed = True
        tasks = list(self._pending.values())
        for connection in list(self._pending):
            connection.turn_away()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.enhanced.close()
        await asyncio.gather(*self._closing)
        await self._chain.close()

    async def _authenticate(
        self, connection: Connection, event: ConnectReceived, attempt: ConnectAttempt
    ) -> None:
        revision = self.revision
        OUTSIDE_WAITS.set(connection.waits_outside)
        try:
            async with asyncio.timeout(self._entry.timeout):
                answer = await self._answer(connection, event.packet, attempt)
        except TimeoutError:
            answer = Failure("authentication timed out", is_temporary=True)
        if isinstance(answer, Success):
            await self._wait_for_earlier(connection)
        if answer is None or self._is_blocked(connection, attempt, answer.mount_point):
            return
        if isinstance(answer, Failure):
            has_method = event.packet.properties.authentication_method is not None
            reason = reason_of(answer, attempt, has_method)
            self._reject(connection, attempt, reason, answer.reason, answer.mount_point)
            return
        if (answer.mount_point, Login(answer.who, answer.subject)) in self._overtaken.get(connection, ()):
            connection.reject(ReasonCode.SESSION_TAKEN_OVER)
            return
        self._accept(connection, event, attempt, answer, is_stale=revision != self.revision)

    async def _wait_for_earlier(self, connection: Connection) -> None:
        """Do not overtake earlier connections of this client id whose pipelined packets would be lost (I15)."""
        arrivals = self._arrivals[connection.client_id]
        earlier = arrivals[: arrivals.index(connection)]
        if tasks := [self._pending[other] for other in earlier if other.core.has_pending_input]:
            await asyncio.wait(tasks)

    async def _answer(
        self, connection: Connection, packet: Connect, attempt: ConnectAttempt
    ) -> Success | Failure | None:
        """The providers' result; None if the client has been rejected already."""
        method = packet.properties.authentication_method
        if method is None:
            return await self._chain.authenticate(attempt)
        data = packet.properties.authentication_data
        answer = await self.enhanced.begin(connection, method, data, attempt)
        if answer is None:
            # [MQTT-4.12.0-1].
            self._reject(
                connection, attempt, ReasonCode.BAD_AUTHENTICATION_METHOD, "unsupported authentication method"
            )
        elif isinstance(answer, Proven):
            connection.authentication_data = answer.data
            return answer.success
        return answer

    def _accept(
        self,
        connection: Connection,
        event: ConnectReceived,
        attempt: ConnectAttempt,
        success: Success,
        *,
        is_stale: bool,
    ) -> None:
        identity = identity_of(attempt, success)
        if (rejection := self._rejection(identity, success)) is not None:
            reason, why = rejection
            self._reject(connection, attempt, reason, f"{success.who}: {why}", identity.mount_point)
            return
        if identity.mount_point:
            connection.mount_at(MountPoint(identity.mount_point))
            if (tracer := connection.tracer) is not None:  # only now can a trace of its id know it
                tracer.connect(replace(event.packet, client_id=connection.client_id), connection.host)
            self.tenants.admit(identity.mount_point, is_stated=identity.credentials_id is None)
        if event.packet.properties.authentication_method is not None:
            identity.conversed = attempt
        connection.client_type = ClientType(success.client_type).value
        connection.login = Login(success.who, success.subject)
        self._overtake(connection, identity)
        self._entry.admitted.add(connection, identity)
        if connection.core.state is State.CLOSED:
            return  # its credentials have already expired
        self._entry.accept(connection, event)
        if is_stale:
            self._entry.admitted.needs_recheck = True

    def _rejection(self, identity: Identity, success: Success) -> tuple[ReasonCode, str] | None:
        """Why a client that has proved its credentials cannot connect."""
        if success.client_id_prefix and identity.lacks_prefix(success.client_id_prefix):
            why = f"the client id must begin with {success.client_id_prefix!r}"
            return ReasonCode.CLIENT_IDENTIFIER_NOT_VALID, why
        if why := self._tenant_refusal(identity):
            return ReasonCode.NOT_AUTHORIZED, why
        if not self._entry.admitted.limits.has_room(identity):
            return (
                ReasonCode.QUOTA_EXCEEDED,
                f"the limit on connections ({success.limits.connections}) is reached",
            )
        return None

    def _tenant_refusal(self, identity: Identity) -> str:
        """Why what a login says about its tenant is not enough, or not possible; empty if it is accepted."""
        if not identity.names_tenants and self.tenants.exist and not self._chain.is_open:
            return f"the login names {NO_TENANT_NAMED}: give it one of them"
        # The database has checked the mount points of stored credentials.
        if identity.mount_point and identity.credentials_id is None:
            try:
                self.tenants.stored.check_stated(identity.mount_point)
            except InvalidError as error:
                return str(error)
        return ""

    def _overtake(self, connection: Connection, identity: Identity) -> None:
        for earlier in self._arrivals.get(identity.client_id, ()):
            if earlier is connection:
                return
            self._overtaken.setdefault(earlier, set()).add((identity.mount_point, connection.login))

    def _finished(self, connection: Connection, own_id: str, task: asyncio.Task[None]) -> None:
        del self._pending[connection]
        self._overtaken.pop(connection, None)
        arrivals = self._arrivals[own_id]
        arrivals.remove(connection)
        if not arrivals:
            del self._arrivals[own_id]
        if not task.cancelled() and (error := task.exception()) is not None:
            connection.reject(ReasonCode.UNSPECIFIED_ERROR)
            log.error("Authentication failed unexpectedly", exc_info=error)

    def _is_blocked(self, connection: Connection, attempt: ConnectAttempt, mount_point: str | None) -> bool:
        """Reject a client if it is blocked, and return whether it is. `mount_point` is None while it is unknown."""
        if not self.blocked:
            return False
        block = self.blocked.find(
            attempt.client_id, attempt.username, attempt.address or "", epoch_ms(), mount_point
        )
        if block is not None:
            self._reject(
                connection, attempt, ReasonCode.BANNED, f"blocked by {block.subject}", mount_point or ""
            )
        return block is not None

    def _reject(
        self,
        connection: Connection,
        attempt: ConnectAttempt,
        reason: ReasonCode,
        why: str,
        mount_point: str = "",
    ) -> None:
        self._entry.counters.refused += 1
        self._entry.counters.unauthorized += 1
        if self._entry.rejected is not None:
            client_id = (
                MountPoint(mount_point).client_id(attempt.client_id) if mount_point else attempt.client_id
            )
            self._entry.rejected.note(client_id, attempt.address or "", attempt.username, why)
        connection.core.end_detail = why  # not for the client, which must not learn which part was wrong
        connection.reject(reason)


async def _close_after(chain: Chain, pending: Collection[asyncio.Task[None]]) -> None:
    if pending:
        await asyncio.wait(pending)
    await chain.close()


def _attempt(connection: Connection, packet: Connect) -> ConnectAttempt:
    return ConnectAttempt(
        connection.client_id,
        packet.user_name,
        packet.password,
        connection.certificates,
        connection.host or None,
        not packet.client_id,
    )
