"""Authenticates TLS clients by a common name in their certificate chain.

The listener has verified the chain against its CAs. Credentials decide which clients are accepted and with what
permissions, by matching the name of the leaf or an issuer, exactly or by pattern.
"""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass

from sluicemq.identity.answers import Answer, Failure, Skipped
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.credentials import X509Credentials, X509Lookup
from sluicemq.identity.errors import DatabaseUnavailableError, InvalidError
from sluicemq.identity.patterns import check_pattern, matches
from sluicemq.identity.providers.certificate_names import CertificateError, names_along

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _CredentialsIndex:
    """The credentials of one revision, indexed for lookup."""

    revision: int
    exact: dict[str, X509Credentials]
    patterns: tuple[X509Credentials, ...]

    def find(self, names: Sequence[str]) -> X509Credentials | None:
        """The match closest to the leaf. For each name, an exact match wins, then the first matching pattern."""
        for name in names:
            exact = self.exact.get(name)
            if exact is not None:
                return exact
            for credentials in self.patterns:
                if matches(credentials.common_name, name):
                    return credentials
        return None


class X509Provider:
    """Finds credentials by the common names of a client's chain."""

    name = "x509"

    def __init__(self, lookup: X509Lookup, *, client_id_is_name: bool = False) -> None:
        """Create the provider without querying the database.

        Args:
            lookup: The stored credentials, cached until their revision changes.
            client_id_is_name: Require the client id to equal the leaf's common name, to prevent session hijacking.
        """
        self._lookup = lookup
        self._client_id_is_name = client_id_is_name
        self._known: _CredentialsIndex | None = None
        self._reading = asyncio.Lock()

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Accept a client whose chain matches credentials; skip one without a certificate or a match."""
        if not attempt.certificates:
            return Skipped("the client has no certificate")
        try:
            names = names_along(attempt.certificates)
            credentials = (await self._current()).find(names.all)
        except CertificateError as error:
            return Failure(str(error))
        except DatabaseUnavailableError as error:
            return Failure(str(error), is_temporary=True)
        if credentials is None:
            return Skipped(
                f"there are no credentials for {', '.join(map(repr, names.all)) or 'a chain without common names'}"
            )
        if self._client_id_is_name and attempt.client_id != names.own:
            reason = f"the client id must equal the certificate's common name {names.own!r}"
            return Failure(reason, mount_point=credentials.mount_point)
        common_name = names.own or ""  # the CONNECT user name is unverified
        return credentials.answer(self.name, common_name, subject=common_name)

    async def _current(self) -> _CredentialsIndex:
        known = self._known
        # Read the revision first, so that cached credentials are never older than their revision.
        revision = await asyncio.to_thread(self._lookup.revision)
        if known is not None and known.revision == revision:
            return known
        async with self._reading:
            # Test for inequality: a restored database may have a lower revision.
            if self._known is None or self._known.revision != revision:
                self._known = await asyncio.to_thread(self._read, revision)
            return self._known

    def _read(self, revision: int) -> _CredentialsIndex:
        exact: dict[str, X509Credentials] = {}
        patterns = []
        for credentials in self._lookup.x509():
            if not credentials.is_pattern:
                exact.setdefault(credentials.common_name, credentials)
                continue
            try:
                check_pattern(credentials.common_name, placeholders=False)
            except InvalidError as error:
                # Patterns are validated when stored; if one is invalid anyway, it matches no client.
                _log.error("The X.509 credentials %s are ignored: %s", credentials.name, error)
            else:
                patterns.append(credentials)
        return _CredentialsIndex(revision, exact, tuple(patterns))

    async def close(self) -> None:
        """There is nothing to release."""
