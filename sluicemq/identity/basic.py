"""The basic provider: client id, user name, or both, and a password."""

from typing import Protocol

from sluicemq.identity.answers import Answer, Failure, Skipped
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.passwords import is_password, verify_dummy_hash
from sluicemq.identity.verified_passwords import VerifiedPasswords


class BasicLookup(Protocol):
    """The basic provider's database query."""

    def basic(self, client_id: str, username: str | None) -> list[BasicCredentials]:
        """The basic credentials for a client, the most specific first."""
        ...


class BasicProvider:
    """Authenticates against the database, which is queried on every attempt so that changes apply immediately."""

    def __init__(
        self,
        lookup: BasicLookup,
        verified: VerifiedPasswords | None = None,
        *,
        hide_unknown: bool = True,
    ) -> None:
        """`verified` is the cache of verified passwords; by default a private one.

        `hide_unknown` makes an unknown client take as long as a wrong password, so that timing does not reveal which
        names exist. It costs an Argon2 check per connection, so consider disabling it if most clients use another
        provider.
        """
        self._lookup = lookup
        self._verified = verified or VerifiedPasswords()
        self._hide_unknown = hide_unknown

    def authenticate(self, client_id: str, username: str | None, password: bytes | None) -> Answer:
        """Authenticate a client against the most specific credentials whose password matches.

        Blocking: one query, plus about 25 ms of CPU and 19 MiB for an uncached password. Call it in a bounded pool.

        Args:
            client_id: From CONNECT; empty if the broker assigns one.
            username: From CONNECT.
            password: From CONNECT, unmodified.

        Returns:
            `Skipped` if the client has no credentials, `Failure` if the password is wrong or missing or its
            credentials are disabled, else `Success`.

        Raises:
            DatabaseUnavailableError: The database is unavailable; the client must be rejected.
        """
        candidates = self._lookup.basic(client_id, username)
        if not candidates:
            if self._hide_unknown and password is not None:
                verify_dummy_hash(password)
            return Skipped("no basic credentials for this client id and user name")
        for credentials in candidates:
            if self._password_matches(credentials.password_hash, password):
                # Credentials with only a client id accept any user name, so it is unverified.
                return credentials.answer("basic", "" if credentials.username is None else None)
        reason = "no password was given" if password is None else "the password is wrong"
        return Failure(reason, mount_point=candidates[0].mount_point)

    def _password_matches(self, password_hash: str | None, password: bytes | None) -> bool:
        if password_hash is None:
            return True
        if password is None:
            return False
        if self._verified.knows(password_hash, password):
            return True
        if not is_password(password, password_hash):
            return False
        self._verified.add(password_hash, password)
        return True
