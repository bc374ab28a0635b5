"""Errors of the gateway.

GatewayError
└── CertificateFilesError    a listener's certificate, key or authorities can't be used
"""


class GatewayError(Exception):
    """The gateway can't go on; the message is one sentence that says what to change."""


class CertificateFilesError(GatewayError):
    """A listener's certificate, key or authorities can't be used."""
