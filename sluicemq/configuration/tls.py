"""The TLS settings of outgoing connections."""

import ssl
from pathlib import Path


def client_context(ca_file: Path | str | None = None, ca_pem: str | None = None) -> ssl.SSLContext:
    """A context that verifies a server's chain and name, by the given authorities or else by the system's.

    Python's strict mode is off. It rejects an authority without a key usage, which is what `openssl req -x509` makes.

    Raises:
        OSError: The file is unreadable, or there is no certificate in it.
    """
    context = ssl.create_default_context(cafile=ca_file, cadata=ca_pem)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
