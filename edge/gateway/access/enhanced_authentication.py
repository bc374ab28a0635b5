"""Enhanced authentication (section 4.12, MQTT 5.0): data carried between a client and the provider of its method."""

import asyncio

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.identities import Identity, identity_of
from edge.gateway.connections.connection import Connection
from edge.mqtt.events import AuthReceived
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.identity.answers import Failure
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.chain import Chain
from sluicemq.identity.conversation import Challenge, Conversation, Proven
from sluicemq.identity.waiting import outside_wait


class EnhancedAuthentication:
    """The exchanges in progress, at most one for each connection."""

    def __init__(self, chain: Chain, admitted: Admitted, timeout: float) -> None:
        """`timeout`: seconds for a re-authentication."""
        self._chain = chain
        self._admitted = admitted
        self._timeout = timeout
        self._expected: dict[Connection, asyncio.Future[bytes | None]] = {}
        self._again: dict[Connection, asyncio.Task[None]] = {}

    async def begin(
        self, connection: Connection, method: str, data: bytes | None, attempt: ConnectAttempt
    ) -> Proven | Failure | None:
        """Run a CONNECT's exchange; None if no provider supports its method."""
        conversation = self._chain.new_conversation(method, attempt)
        return None if conversation is None else await self._converse(connection, conversation, data)

    def received(self, connection: Connection, event: AuthReceived) -> None:
        """Handle an AUTH: a response to a challenge, or the start of a re-authentication."""
        packet = event.packet
        expected = self._expected.get(connection)
        identity = self._admitted.get(connection)
        if packet.reason_code == ReasonCode.CONTINUE_AUTHENTICATION:
            if expected is not None and not expected.done():
                expected.set_result(packet.properties.authentication_data)
                return
        elif connection not in self._again and identity is not None and identity.conversed is not None:
            data = packet.properties.authentication_data
            task = asyncio.get_running_loop().create_task(
                self._reauthenticate(connection, identity, identity.conversed, data)
            )
            self._again[connection] = task
            task.add_done_callback(lambda _: self._again.pop(connection, None))
            return
        self._admitted.end(connection, ReasonCode.PROTOCOL_ERROR)  # an unexpected AUTH

    def ended(self, connection: Connection) -> None:
        """Cancel a closed connection's re-authentication."""
        if (task := self._again.get(connection)) is not None:
            task.cancel()

    def replace(self, chain: Chain) -> list[asyncio.Task[None]]:
        """Use a new chain. Returns the re-authentications that still use the old one."""
        self._chain = chain
        return list(self._again.values())

    async def close(self) -> None:
        """Cancel all re-authentications."""
        tasks = list(self._again.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _converse(
        self, connection: Connection, conversation: Conversation, data: bytes | None
    ) -> Proven | Failure:
        answer = await conversation.start(data)
        while isinstance(answer, Challenge):
            expected = asyncio.get_running_loop().create_future()
            self._expected[connection] = expected
            try:
                connection.core.authenticate(ReasonCode.CONTINUE_AUTHENTICATION, answer.data)
                connection.changed()
                with outside_wait():
                    data = await expected
            finally:
                del self._expected[connection]
            answer = await conversation.respond(data)
        return answer

    async def _reauthenticate(
        self, connection: Connection, identity: Identity, attempt: ConnectAttempt, data: bytes | None
    ) -> None:
        """The previous identity applies until this has finished."""
        method = connection.core.authentication_method
        conversation = self._chain.new_conversation(method or "", attempt, identity.proven_name)
        answer: Proven | Failure = Failure("unsupported authentication method")
        try:
            async with asyncio.timeout(self._timeout):
                if conversation is not None:
                    answer = await self._converse(connection, conversation, data)
        except TimeoutError:
            answer = Failure("the client did not continue the exchange")
        if isinstance(answer, Failure):
            is_over = ReasonCode.SERVER_BUSY if answer.is_temporary else ReasonCode.NOT_AUTHORIZED
            self._admitted.end(connection, is_over)  # [MQTT-4.12.1-2]
        elif answer.success.mount_point != identity.mount_point:
            self._admitted.end(connection, ReasonCode.NOT_AUTHORIZED)  # its session is the old tenant's
        elif identity.all_tenants and not answer.success.all_tenants:
            self._admitted.end(connection, ReasonCode.NOT_AUTHORIZED)  # a CONNECT tells whether it may stay
        elif connection.core.state is State.CONNECTED:
            renewed = identity_of(attempt, answer.success)
            renewed.conversed = attempt
            self._admitted.change(connection, renewed)
            self._admitted.needs_recheck = True
            connection.core.authenticate(ReasonCode.SUCCESS, answer.data)
            connection.changed()
