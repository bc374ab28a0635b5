"""The checks of a client's certificate chain that OpenSSL omits. They are the last step of its handshake.

OpenSSL checks intermediate CAs for revocation only if every CA has a list. It checks nothing when a TLS 1.2 client
resumes a session by its id, and Python cannot turn that off.
"""

import hashlib
import ssl
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple, cast

from cachetools import TTLCache
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding

from edge.gateway.connections.peer_chain import peer_chain
from edge.gateway.listeners.pem_files import UNREADABLE
from edge.gateway.listeners.revocations import Revocations

_REMEMBERED_SECONDS = 7_260  # OpenSSL resumes a session for two hours
_REMEMBERED_CLIENTS = 100_000  # about 30 MiB; OpenSSL keeps 20,480 sessions
_CACHED_CHAINS = 256


class _Issuers(NamedTuple):
    """The CAs above a client's certificate, nearest first."""

    der: tuple[bytes, ...]
    certificates: Sequence[x509.Certificate]


class ClientChains:
    """The verified chains of one TLS context."""

    def __init__(self, authorities: Sequence[x509.Certificate], revocations: Revocations) -> None:
        self._authorities = authorities
        self._revocations = revocations
        self._verified = TTLCache[bytes, tuple[float, _Issuers]](_REMEMBERED_CLIENTS, _REMEMBERED_SECONDS)
        self._issuers = lru_cache(_CACHED_CHAINS)(self._completed)
        names = {authority.subject for authority in authorities}
        self._lacks_a_root = any(authority.issuer not in names for authority in authorities)

    def install(self, context: ssl.SSLContext) -> None:
        """Check each handshake of the context, and give `peer_chain` the whole chain."""
        check = self._check

        class CheckedConnection(ssl.SSLObject):
            def do_handshake(self) -> None:
                super().do_handshake()
                self.checked_chain = check(self)

        context.sslobject_class = CheckedConnection
        if self._lacks_a_root:
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN

    def _check(self, connection: ssl.SSLObject) -> tuple[bytes, ...]:
        chain = peer_chain(connection)
        now = time.time()
        if not chain:
            return ()
        key = hashlib.sha256(chain[0]).digest()
        issuers = (
            self._resumed(connection, key, now) if connection.session_reused else self._issuers(chain[1:])
        )
        for issuer in issuers.certificates:
            if self._revocations.is_revoked(issuer, now):
                raise _rejected(f"the CA {issuer.subject.rfc4514_string()!r} is revoked")
            if issuer.not_valid_after_utc.timestamp() < now:
                raise _rejected(f"the CA {issuer.subject.rfc4514_string()!r} has expired")
        if not connection.session_reused and connection.version() == "TLSv1.2":
            self._verified[key] = now, issuers
        return (chain[0], *issuers.der)

    def _resumed(self, connection: ssl.SSLObject, key: bytes, now: float) -> _Issuers:
        if (verified := self._verified.get(key)) is None:
            raise _rejected("the resumed session's certificate has no verified chain")
        verified_at, issuers = verified
        if ssl.cert_time_to_seconds(cast(dict[str, str], connection.getpeercert())["notAfter"]) < now:
            raise _rejected("the resumed session's certificate has expired")
        direct = issuers.certificates[:1]
        if any(
            self._revocations.unchanged_until(authority.subject, verified_at) <= now for authority in direct
        ):
            raise _rejected("the resumed session's revocation list is out of date")
        return issuers

    def _completed(self, der: tuple[bytes, ...]) -> _Issuers:
        certificates = []
        for position, encoded in enumerate(der, 1):
            try:
                certificate = x509.load_der_x509_certificate(encoded)
                _ = certificate.issuer, certificate.subject  # these are parsed on first use
            except UNREADABLE:
                if position < len(der) and self._revocations.validities:
                    raise _rejected("an intermediate CA's certificate cannot be read") from None
            else:
                certificates.append(certificate)
        # With partial chains, OpenSSL stops at the first trusted CA, but credentials and lists may name those above it.
        while self._lacks_a_root and certificates and (above := self._above(certificates)):
            certificates.append(above)
            der += (above.public_bytes(Encoding.DER),)
        return _Issuers(der, certificates)

    def _above(self, chain: Sequence[x509.Certificate]) -> x509.Certificate | None:
        names = {certificate.subject for certificate in chain}
        for authority in sorted(
            self._authorities, key=lambda authority: authority.not_valid_after_utc, reverse=True
        ):
            if authority.subject not in names:
                with suppress(ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm):
                    chain[-1].verify_directly_issued_by(authority)
                    return authority
        return None


def _rejected(reason: str) -> ssl.SSLError:
    return ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"certificate verify failed: {reason}")
