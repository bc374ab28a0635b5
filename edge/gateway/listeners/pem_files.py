"""Reads the certificates and revocation lists of a PEM file that OpenSSL has accepted."""

import logging
import re
from collections.abc import Callable
from pathlib import Path

from cryptography import x509

log = logging.getLogger(__name__)

UNREADABLE = (ValueError, x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType)
"""What `cryptography` raises where OpenSSL accepts a little more."""


def certificates_in(path: Path) -> list[x509.Certificate]:
    """In the file's order. Raises `OSError`."""
    return _items(path, b"CERTIFICATE", x509.load_pem_x509_certificate)


def lists_in(path: Path) -> list[x509.CertificateRevocationList]:
    """In the file's order. Raises `OSError`."""
    return _items(path, b"X509 CRL", x509.load_pem_x509_crl)


def _items[Item: (x509.Certificate, x509.CertificateRevocationList)](
    path: Path, label: bytes, load: Callable[[bytes], Item]
) -> list[Item]:
    items = []
    for block in re.findall(
        rb"-----BEGIN %b-----.*?-----END %b-----" % (label, label), path.read_bytes(), re.DOTALL
    ):
        try:
            item = load(block)
            _ = item.issuer, item.extensions  # these are parsed on first use
        except UNREADABLE as error:
            log.warning("Cannot check an entry (%s) of %s: %s", label.decode(), path, error)
        else:
            items.append(item)
    return items
