"""Reads a client's certificate chain for authentication."""

import ssl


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
    return tuple(connection.get_verified_chain() or [own])
