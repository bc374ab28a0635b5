"""Checks revocation lists for what OpenSSL accepts silently.

OpenSSL consults one list for a certificate: the newest valid one of its issuer and scope (`get_crl_score` in
x509_vfy.c). So each list that it might choose must be complete.
"""

import math
from collections.abc import Sequence
from itertools import permutations
from typing import cast

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPublicKeyTypes
from cryptography.x509 import Certificate, CertificateRevocationList

from edge.gateway.listeners.validity import Validity

_MAY_BE_CRITICAL = (x509.IssuingDistributionPoint, x509.AuthorityKeyIdentifier)


class Revocations:
    """A listener's revocation lists. Times are Unix seconds."""

    def __init__(
        self, lists: Sequence[CertificateRevocationList], authorities: Sequence[Certificate], now: float
    ) -> None:
        """Raises `ValueError`, with the remedy, if OpenSSL would miss a revocation or could never use a list."""
        groups: dict[object, list[CertificateRevocationList]] = {}
        forged = []
        for crl in lists:
            _check_kind(crl)
            named = [ca for ca in authorities if ca.subject == crl.issuer]
            signer = next((ca for ca in named if _is_signed_by(crl, ca)), None)
            if named and signer is None:
                forged.append((crl, named))
            scope = _extension(crl, x509.IssuingDistributionPoint)
            groups.setdefault((crl.issuer, signer or _key_id(crl), repr(scope)), []).append(crl)
        unusable = {crl.issuer for crl, named in forged if not _is_of_another_key(crl, named, lists)}
        self._by_issuer: dict[x509.Name, list[tuple[list[CertificateRevocationList], Validity]]] = {}
        for versions in groups.values():
            _check_complete(versions, now)
            issuer = versions[0].issuer
            periods = [] if issuer in unusable else [(_start(version), _end(version)) for version in versions]
            self._by_issuer.setdefault(issuer, []).append((versions, Validity(_name(versions[0]), periods)))
        self.validities = [validity for found in self._by_issuer.values() for _, validity in found]
        """One for each issuer, key and scope."""

    def is_revoked(self, certificate: Certificate, now: float) -> bool:
        """Whether its issuer's newest list names it, even if that list has expired."""
        for versions, _ in self._by_issuer.get(certificate.issuer, ()):
            newest = max(
                versions, key=lambda version: (_start(version) <= now, _start(version), _end(version))
            )
            if newest.get_revoked_certificate_by_serial_number(certificate.serial_number) is not None:
                return True
        return False

    def unchanged_until(self, issuer: x509.Name, now: float) -> float:
        """When a list of this issuer next expires or begins."""
        validities = [validity for _, validity in self._by_issuer.get(issuer, ())]
        times = (at for validity in validities for at in (validity.expires_at(now), validity.next_start(now)))
        return min((at for at in times if at > now), default=math.inf)


def _check_kind(crl: CertificateRevocationList) -> None:
    if _extension(crl, x509.DeltaCRLIndicator) is not None:
        raise ValueError(
            f"{_name(crl)} is a delta list, which would undo all earlier revocations: give only complete lists"
        )
    scope = _extension(crl, x509.IssuingDistributionPoint)
    if scope is not None and (scope.indirect_crl or scope.only_some_reasons):
        raise ValueError(f"{_name(crl)} is indirect or covers only some reasons: give the CA's complete list")
    for extension in crl.extensions:
        if extension.critical and not isinstance(extension.value, _MAY_BE_CRITICAL):
            raise ValueError(
                f"{_name(crl)} has the unsupported critical extension {extension.oid.dotted_string}: "
                "give a list without it"
            )


def _check_complete(versions: Sequence[CertificateRevocationList], now: float) -> None:
    for version, other in permutations(versions, 2):
        is_newer = _start(other) >= _start(version)
        # A newer list hides a current one at once; an older one takes over if it lasts longer.
        hides = _end(other) > now and (_end(version) > now if is_newer else _end(other) > _end(version))
        if hides and (missing := _serials(version) - _serials(other)):
            raise ValueError(
                f"{_name(version)} comes in several versions, and one that would be used omits the serial number "
                f"{min(missing):X}: give one complete list for each CA"
            )


def _is_of_another_key(
    crl: CertificateRevocationList, named: Sequence[Certificate], lists: Sequence[CertificateRevocationList]
) -> bool:
    """Whether OpenSSL skips it for these CAs, which have their own list, as while a CA changes its key."""
    known = [_extension(ca, x509.SubjectKeyIdentifier) for ca in named]
    return (
        _key_id(crl) is not None
        and all(key is not None and key.digest != _key_id(crl) for key in known)
        and any(_is_signed_by(other, ca) for other in lists if other.issuer == crl.issuer for ca in named)
    )


def _is_signed_by(crl: CertificateRevocationList, authority: Certificate) -> bool:
    """Also true for an algorithm that only OpenSSL can verify."""
    try:
        is_legacy = getattr(crl.signature_hash_algorithm, "name", "") in ("md5", "sha1")
        return is_legacy or crl.is_signature_valid(
            cast(CertificateIssuerPublicKeyTypes, authority.public_key())
        )
    except UnsupportedAlgorithm, TypeError, ValueError:
        return True


def _extension[Extension: x509.ExtensionType](
    item: Certificate | CertificateRevocationList, kind: type[Extension]
) -> Extension | None:
    return next((extension.value for extension in item.extensions if isinstance(extension.value, kind)), None)


def _key_id(crl: CertificateRevocationList) -> bytes | None:
    found = _extension(crl, x509.AuthorityKeyIdentifier)
    return None if found is None else found.key_identifier


def _name(crl: CertificateRevocationList) -> str:
    return f"the revocation list of {crl.issuer.rfc4514_string()!r}"


def _serials(crl: CertificateRevocationList) -> set[int]:
    return {entry.serial_number for entry in crl}


def _start(crl: CertificateRevocationList) -> float:
    return crl.last_update_utc.timestamp()


def _end(crl: CertificateRevocationList) -> float:
    return math.inf if crl.next_update_utc is None else crl.next_update_utc.timestamp()
