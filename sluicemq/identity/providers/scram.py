"""SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677) for enhanced authentication.

scramp runs the exchange; this module looks up keys and prevents user enumeration. An unknown user gets random keys
and a salt derived from a secret, stable across attempts and gateways, and fails at the same step as a wrong password.
"""

import asyncio
import hmac
import secrets
from collections.abc import Mapping, Sequence
from typing import Any, override

from scramp import ScramException, ScramMechanism

from sluicemq.identity.answers import Answer, Failure, Skipped
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.chain import EnhancedProvider
from sluicemq.identity.conversation import Challenge, Proven
from sluicemq.identity.credentials import ScramCredentials, ScramLookup, ScramVerifier
from sluicemq.identity.errors import DatabaseUnavailableError, InvalidError
from sluicemq.identity.passwords import SCRAM_ITERATIONS, SCRAM_MECHANISMS
from sluicemq.identity.scram_names import name_in, prepared_name

_SALT_BYTES = 32  # the same as in stored verifiers
_MAX_DATA = 1024  # bounds SASLprep's cost (microseconds per byte); real messages have a few hundred bytes
_KEY_BYTES = {"SCRAM-SHA-256": 32, "SCRAM-SHA-512": 64}


class ScramProvider(EnhancedProvider):
    """Authenticates clients by SCRAM."""

    name = "scram"

    def __init__(
        self,
        lookup: ScramLookup,
        secret: bytes,
        *,
        methods: Sequence[str] = SCRAM_MECHANISMS,
    ) -> None:
        """Create the provider without querying the database.

        Args:
            lookup: The stored verifiers.
            secret: Derives the salts of unknown users; must be the same on all gateways and across restarts.
            methods: The enabled mechanisms.
        """
        self._lookup = lookup
        self._secret = secret
        self._methods = tuple(methods)

    @property
    def methods(self) -> Sequence[str]:
        """The mechanisms that clients may choose from."""
        return self._methods

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:  # noqa: ARG002
        """Skip a CONNECT that has no authentication method."""
        return Skipped("the client sent no authentication method")

    @override
    def new_conversation(
        self, method: str, attempt: ConnectAttempt, username: str | None = None
    ) -> ScramConversation:
        return ScramConversation(self, method, attempt, username)

    async def close(self) -> None:
        """There is nothing to release."""

    async def find(self, method: str, username: str) -> tuple[ScramCredentials | None, ScramVerifier]:
        """A user's credentials and verifier; for an unknown user, None and a dummy verifier."""
        # Always computed, so that both paths take the same time.
        unknown = self._dummy_verifier(method, username)
        credentials = await asyncio.to_thread(self._lookup.scram, username)
        verifiers: Mapping[str, ScramVerifier] = {} if credentials is None else credentials.verifiers
        verifier = verifiers.get(method)
        return (credentials, verifier) if verifier is not None else (None, unknown)

    def _dummy_verifier(self, method: str, username: str) -> ScramVerifier:
        salt = hmac.digest(self._secret, f"{method}\0{username}".encode(), "sha256")[:_SALT_BYTES]
        size = _KEY_BYTES[method]
        # The stored key is random, so no known client key hashes to it.
        return ScramVerifier(SCRAM_ITERATIONS, salt, secrets.token_bytes(size), secrets.token_bytes(size))


class ScramConversation:
    """One exchange: client-first → server-first, client-final → server-final."""

    def __init__(
        self, provider: ScramProvider, method: str, attempt: ConnectAttempt, username: str | None
    ) -> None:
        """Made by `ScramProvider.new_conversation`."""
        self._provider = provider
        self._method = method
        self._attempt = attempt
        self._expected = username
        self._credentials: ScramCredentials | None = None
        self._username = ""
        self._is_started = False
        self._server: Any = None  # scramp is untyped

    async def start(self, data: bytes | None) -> Challenge | Failure:
        """Process the client-first message. The response does not reveal whether the user exists."""
        if self._is_started:
            return self._fail("the client restarted an exchange in progress")
        self._is_started = True
        try:
            first = _text(data)
            self._username = name_in(first)
            if self._expected not in (None, self._username):
                return self._fail("a re-authentication names another user")
            if not _is_same(self._attempt.username, self._username):
                return self._fail("the user names in CONNECT and the SCRAM message differ")
            self._credentials, verifier = await self._provider.find(self._method, self._username)
            keys = (verifier.salt, verifier.stored_key, verifier.server_key, verifier.iterations)
            self._server = ScramMechanism(self._method).make_server(lambda _name: keys)
            self._server.set_client_first(first)
            return Challenge(self._server.get_server_first().encode())
        except ScramException as error:
            return self._fail(f"invalid client-first message ({error})")
        except DatabaseUnavailableError as error:
            self._server = None
            return Failure(str(error), is_temporary=True)

    async def respond(self, data: bytes | None) -> Proven | Failure:
        """Process the client-final message."""
        server = self._server
        self._server = None
        if server is None:
            return self._fail("unexpected response: no challenge is pending")
        try:
            server.set_client_final(_text(data))
            final: str = server.get_server_final()
        except ScramException as error:
            return self._fail(f"invalid proof: unknown user or wrong password ({error})")
        credentials = self._credentials
        if credentials is None:
            # Unreachable without a preimage of the dummy verifier's random key.
            return self._fail("the user is unknown")
        answer = credentials.answer(self._provider.name, self._username)
        return self._fail(answer.reason) if isinstance(answer, Failure) else Proven(answer, final.encode())

    def _fail(self, reason: str) -> Failure:
        self._server = None
        mount_point = self._credentials.mount_point if self._credentials else ""
        return Failure(f"{self._provider.name}: {reason}", mount_point=mount_point)


def _is_same(in_connect: str | None, proven: str) -> bool:
    """Whether the CONNECT user name is absent, or equals the SCRAM name after SASLprep."""
    if in_connect is None or in_connect == proven:
        return True
    if len(in_connect) > _MAX_DATA:
        return False
    try:
        return prepared_name(in_connect) == proven
    except InvalidError:
        return False


def _text(data: bytes | None) -> str:
    """Decode a message; raises ScramException if it is empty, too long or not UTF-8."""
    if not data:
        raise ScramException("the client sent no data")
    if len(data) > _MAX_DATA:
        raise ScramException(f"the message has more than {_MAX_DATA} bytes")
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise ScramException("the message is not UTF-8") from None
