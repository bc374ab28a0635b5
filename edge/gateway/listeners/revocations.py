"""Checks revocation lists for what OpenSSL accepts silently.

OpenSSL consults one list for a certificate: the newest valid one of its issuer and scope (`get_crl_score` in
x509_vfy.c). So each list that it might choose must be complete.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import permutations
from typing import TypeVar, cast

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPublicKeyTypes
from cryptography.x509 import Certificate, CertificateRevocationList

from edge.gateway.listeners.validity import Validity

_Extension = TypeVar("_Extension", bound=x509.ExtensionType)
_MAY_BE_CRITICAL = (x509.IssuingDistributionPoint, x509.AuthorityKeyIdentifier)


class Revocations:
    """A listener's revocation lists. Times are Unix seconds."""

    def __init__(
        self, lists: Sequence[CertificateRevocationList], authorities: Sequence[Certificate], now: float
    ) -> None:
        """Raises `ValueError`, with the remedy, if OpenSSL would miss a revocation or could never use a list."""
        groups: dict[object, list[CertificateRevocationList]] = {}
        forged = []
        for one in lists:
            _check_kind(one)
            named = [ca for ca in authorities if ca.subject == one.issuer]
            signer = next((ca for ca in named if _is_signed_by(one, ca)), None)
            if named and signer is None:
                forged.append((one, named))
            scope = _extension(one, x509.IssuingDistributionPoint)
            groups.setdefault((one.issuer, signer or _key_id(one), repr(scope)), []).append(one)
        unusable = {one.issuer for one, named in forged if not _is_of_another_key(one, named, lists)}
        self._by_issuer: dict[x509.Name, list[tuple[list[CertificateRevocationList], Validity]]] = {}
        for versions in groups.values():
            _check_complete(versions, now)
            issuer = versions[0].issuer
            periods = [] if issuer in unusable else [(_start(one), _end(one)) for one in versions]
            self._by_issuer.setdefault(issuer, []).append((versions, Validity(_name(versions[0]), periods)))
        self.validities = [validity for found in self._by_issuer.values() for _, validity in found]
        """One for each issuer, key and scope."""

    def is_revoked(self, certificate: Certificate, now: float) -> bool:
        """Whether its issuer's newest list names it, even if that list has expired."""
        for versions, _ in self._by_issuer.get(certificate.issuer, ()):
            newest = max(versions, key=lambda one: (_start(one) <= now, _start(one), _end(one)))
            if newest.get_revoked_certificate_by_serial_number(certificate.serial_number) is not None:
                return True
        return False

    def unchanged_until(self, issuer: x509.Name, now: float) -> float:
        """When a list of this issuer next expires or begins."""
        validities = [validity for _, validity in self._by_issuer.get(issuer, ())]
        times = (at for one in validities for at in (one.expires_at(now), one.next_start(now)))
        return min((at for at in times if at > now), default=math.inf)


def _check_kind(one: CertificateRevocationList) -> None:
    if _extension(one, x509.DeltaCRLIndicator) is not None:
        raise ValueError(
            f"{_name(one)} is a delta list, which would undo all earlier revocations: give only complete lists"
        )
    scope = _extension(one, x509.IssuingDistributionPoint)
    if scope is not None and (scope.indirect_crl or scope.only_some_reasons):
        raise ValueError(f"{_name(one)} is indirect or covers only some reasons: give the CA's complete list")
    for extension in one.extensions:
        if extension.critical and not isinstance(extension.value, _MAY_BE_CRITICAL):
            raise ValueError(
                f"{_name(one)} has the unsupported critical extension {extension.oid.dotted_string}: "
                "give a list without it"
            )


def _check_complete(versions: Sequence[CertificateRevocationList], now: float) -> None:
    for one, other in permutations(versions, 2):
        is_newer = _start(other) >= _start(one)
        # A newer list hides a current one at once; an older one takes over if it lasts longer.
        hides = _end(other) > now and (_end(one) > now if is_newer else _end(other) > _end(one))
        if hides and (missing := _serials(one) - _serials(other)):
            raise ValueError(
                f"{_name(one)} comes in several versions, and one that would be used omits the serial number "
                f"{min(missing):X}: give one complete list for each CA"
            )


def _is_of_another_key(
    one: CertificateRevocationList, named: Sequence[Certificate], lists: Sequence[CertificateRevocationList]
) -> bool:
    """Whether OpenSSL skips it for these CAs, which have their own list, as while a CA changes its key."""
    known = [_extension(ca, x509.SubjectKeyIdentifier) for ca in named]
    return (
        _key_id(one) is not None
        and all(key is not None and key.digest != _key_id(one) for key in known)
        and any(_is_signed_by(other, ca) for other in lists if other.issuer == one.issuer for ca in named)
    )


def _is_signed_by(one: CertificateRevocationList, authority: Certificate) -> bool:
    """Also true for an algorithm that only OpenSSL can verify."""
    try:
        is_legacy = getattr(one.signature_hash_algorithm, "name", "") in ("md5", "sha1")
        return is_legacy or one.is_signature_valid(
            cast(CertificateIssuerPublicKeyTypes, authority.public_key())
        )
    except (UnsupportedAlgorithm, TypeError, ValueError):
        return True


def _extension(item: Certificate | CertificateRevocationList, kind: type[_Extension]) -> _Extension | None:
    return next((one.value for one in item.extensions if isinstance(one.value, kind)), None)


def _key_id(one: CertificateRevocationList) -> bytes | None:
    found = _extension(one, x509.AuthorityKeyIdentifier)
    return None if found is None else found.key_identifier


def _name(one: CertificateRevocationList) -> str:
    return f"the revocation list of {one.issuer.rfc4514_string()!r}"


def _serials(one: CertificateRevocationList) -> set[int]:
    return {entry.serial_number for entry in one}


def _start(one: CertificateRevocationList) -> float:
    return one.last_update_utc.timestamp()


def _end(one: CertificateRevocationList) -> float:
    return math.inf if one.next_update_utc is None else one.next_update_utc.timestamp()
