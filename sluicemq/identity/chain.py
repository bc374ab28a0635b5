"""Runs authentication providers in order; the first success or failure decides.

A client that every provider skips is rejected. With no providers, every client is an unrestricted DEVICE. The chain
fails closed: an exception in a provider rejects the client.

An MQTT 5.0 CONNECT with an authentication method goes only to that method's provider; see `new_conversation`.
"""

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol, runtime_checkable

from sluicemq.identity.answers import NO_RULES, Answer, ClientType, Failure, Skipped, Success
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.conversation import Conversation, GuardedConversation
from sluicemq.identity.waiting import ProviderWatch

_log = logging.getLogger(__name__)

OPEN = Success(ClientType.DEVICE, NO_RULES, "")
"""The result for every client when no provider is enabled."""


class Provider(Protocol):
    """An authentication provider."""

    @property
    def name(self) -> str:
        """Its name in the settings and in logs."""
        ...

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Authenticate a CONNECT that has no authentication method."""
        ...

    async def close(self) -> None:
        """Release resources."""
        ...


@runtime_checkable
class EnhancedProvider(Provider, Protocol):
    """A provider that also does enhanced authentication (section 4.12, MQTT 5.0)."""

    @property
    def methods(self) -> Sequence[str]:
        """The supported authentication methods."""
        ...

    def new_conversation(
        self, method: str, attempt: ConnectAttempt, username: str | None = None
    ) -> Conversation:
        """Start an enhanced authentication exchange.

        Args:
            method: One of `methods`.
            attempt: The connection's CONNECT, also during re-authentication.
            username: For re-authentication, the name originally verified, which must not change.
        """
        ...


class Chain:
    """The providers of one gateway."""

    def __init__(self, providers: Sequence[Provider] = ()) -> None:
        """`providers` are tried in order."""
        self._providers = tuple(providers)
        self._watches = {each.name: ProviderWatch() for each in providers}
        conversing = [each for each in providers if isinstance(each, EnhancedProvider)]
        self._by_method = {method: each for each in conversing for method in each.methods}

    @property
    def is_open(self) -> bool:
        """Whether no provider is enabled, so that every client is accepted."""
        return not self._providers

    async def authenticate(self, attempt: ConnectAttempt) -> Success | Failure:
        """Return the client's identity, or the reason for rejecting it."""
        if self.is_open:
            return OPEN
        skipped = []
        for provider in self._providers:
            try:
                answer = await self._watches[provider.name].ask(provider.authenticate(attempt))
            except Exception:
                _log.exception("Authentication provider %s failed", provider.name)
                return Failure(f"{provider.name}: internal error", is_temporary=True)
            if isinstance(answer, Failure):
                return replace(answer, reason=f"{provider.name}: {answer.reason}")
            if isinstance(answer, Skipped):
                skipped.append(f"{provider.name}: {answer.reason}")
            else:
                return answer
        return Failure("; ".join(skipped))

    def new_conversation(
        self, method: str, attempt: ConnectAttempt, username: str | None = None
    ) -> Conversation | None:
        """Start an exchange (see `EnhancedProvider`); None if the method is unsupported (reason code 0x8C)."""
        provider = self._by_method.get(method)
        if provider is None:
            return None
        conversation = provider.new_conversation(method, attempt, username)
        return GuardedConversation(provider.name, conversation, self._watches[provider.name])

    async def close(self) -> None:
        """Close all providers."""
        for provider in self._providers:
            await provider.close()
