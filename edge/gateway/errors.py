"""Errors of the gateway.

GatewayError
├── DuplicateNodeError       a running gateway has the same node id
└── CertificateFilesError    a listener's certificate, key or authorities can't be used
"""


class GatewayError(Exception):
    """The gateway can't go on; the message is one sentence that says what to change."""


class DuplicateNodeError(GatewayError):
    """A running gateway has the same node id."""


class CertificateFilesError(GatewayError):
    """A listener's certificate, key or authorities can't be used."""
