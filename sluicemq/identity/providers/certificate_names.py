"""Extracts the common names from a client's certificate chain.

TLS has already verified the chain. As a safeguard against being passed the unverified one, to which a client can add
any certificate, this checks that each certificate is signed by the next.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.x509 import Certificate, Name, NameOID, load_der_x509_certificate

_MAX_CHAIN = 10  # OpenSSL allows 100; real chains have three or four


class CertificateError(ValueError):
    """The chain is malformed or its names are ambiguous."""


@dataclass(frozen=True, slots=True)
class ChainNames:
    """The common names of a chain."""

    own: str | None
    """The leaf certificate's common name, if any."""
    all: tuple[str, ...]
    """All common names, leaf first; certificates without one are skipped."""


def names_along(chain: Sequence[bytes]) -> ChainNames:
    """The common names of a DER chain.

    Args:
        chain: The leaf certificate, followed by its issuers.

    Raises:
        CertificateError: The chain is invalid, or a certificate has several common names.
    """
    certificates = _load(chain)
    for certificate, issuer in pairwise(certificates):
        try:
            certificate.verify_directly_issued_by(issuer)
        except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
            raise CertificateError("a certificate of the chain is not signed by the next one") from None
    names = [_common_name(certificate.subject) for certificate in certificates]
    return ChainNames(names[0], tuple(name for name in names if name is not None))


def _load(chain: Sequence[bytes]) -> list[Certificate]:
    if not 1 <= len(chain) <= _MAX_CHAIN:
        raise CertificateError(f"a chain must have 1 to {_MAX_CHAIN} certificates")
    try:
        return [load_der_x509_certificate(each) for each in chain]
    except ValueError, UnsupportedAlgorithm:
        raise CertificateError("a certificate cannot be read") from None


def _common_name(name: Name) -> str | None:
    try:
        attributes = name.get_attributes_for_oid(NameOID.COMMON_NAME)
    except ValueError:
        raise CertificateError("a certificate's subject cannot be read") from None
    if len(attributes) > 1:
        raise CertificateError("a certificate has several common names")
    if not attributes:
        return None
    value = attributes[0].value
    if not isinstance(value, str):
        raise CertificateError("a common name is not a string")
    return value
