"""Enhanced authentication (MQTT 5.0, section 4.12) as a challenge-response exchange.

The gateway relays opaque data in CONNECT, AUTH and CONNACK. Each re-authentication is a new exchange.
"""

import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Protocol

from sluicemq.identity.answers import Failure, Success
from sluicemq.identity.waiting import ProviderWatch

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Challenge:
    """Send this in AUTH with reason code 0x18 (continue), and pass the response to `respond`."""

    data: bytes = field(repr=False)
    """The Authentication Data."""


@dataclass(frozen=True, slots=True)
class Proven:
    """Authentication succeeded: send this in CONNACK, or after re-authentication in AUTH with reason code 0."""

    success: Success
    data: bytes = field(repr=False)
    """The Authentication Data that authenticates the server to the client."""


class Conversation(Protocol):
    """One exchange with a client. It ends with `Proven` or `Failure`; any later step fails."""

    async def start(self, data: bytes | None) -> Challenge | Proven | Failure:
        """Process the Authentication Data of CONNECT, or of an AUTH that requests re-authentication."""
        ...

    async def respond(self, data: bytes | None) -> Challenge | Proven | Failure:
        """Process the Authentication Data of the AUTH that responds to a challenge."""
        ...


class GuardedConversation:
    """Turns exceptions in an exchange into temporary failures."""

    def __init__(self, name: str, conversation: Conversation, watch: ProviderWatch) -> None:
        """`name` identifies the provider in logs."""
        self._name = name
        self._watch = watch
        self._conversation: Conversation | None = conversation

    async def start(self, data: bytes | None) -> Challenge | Proven | Failure:
        """As `Conversation.start`."""
        return (
            self._internal_error()
            if self._conversation is None
            else await self._step(self._conversation.start, data)
        )

    async def respond(self, data: bytes | None) -> Challenge | Proven | Failure:
        """As `Conversation.respond`."""
        return (
            self._internal_error()
            if self._conversation is None
            else await self._step(self._conversation.respond, data)
        )

    async def _step(
        self,
        step: Callable[[bytes | None], Awaitable[Challenge | Proven | Failure]],
        data: bytes | None,
    ) -> Challenge | Proven | Failure:
        try:
            return await self._watch.ask(step(data))
        except Exception:
            _log.exception("Authentication provider %s failed", self._name)
            self._conversation = None
            return self._internal_error()

    def _internal_error(self) -> Failure:
        return Failure(f"{self._name}: internal error", is_temporary=True)
