"""Reads a client's certificate chain for authentication."""

from __future__ import annotations

import ssl
from typing import Any, cast


def peer_chain(connection: ssl.SSLObject | ssl.SSLSocket | None) -> tuple[bytes, ...]:
    """The peer's verified chain in DER, leaf first; unverified extra certificates are omitted.

    The chain is empty without TLS or a client certificate.
    """
    # Set by `edge.gateway.listeners.client_chains`. OpenSSL has only the leaf of a resumed session.
    checked: tuple[bytes, ...] | None = getattr(connection, "checked_chain", None)
    if checked is not None:
        return checked
    own = connection.getpeercert(binary_form=True) if connection else None
    if connection is None or own is None:
        return ()
    found: list[Any] | None
    if hasattr(connection, "get_verified_chain"):  # Python 3.13
        found = connection.get_verified_chain()
    else:  # the same, before it was documented
        found = cast(Any, connection)._sslobj.get_verified_chain()
    return tuple(_der(each) for each in found or [own])


def _der(certificate: Any) -> bytes:
    if isinstance(certificate, bytes):
        return certificate
    return ssl.PEM_cert_to_DER_cert(certificate.public_bytes())
