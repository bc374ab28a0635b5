"""Errors of an edge.

GatewayError
├── DuplicateNodeError       a running node has the same id
├── LeaseExpiredError        the cluster has released the edge's sessions
└── CertificateFilesError    a listener's certificate, key or authorities cannot be used
"""


class GatewayError(Exception):
    """The edge cannot continue; the message says what to change."""


class DuplicateNodeError(GatewayError):
    """A running node has the same id."""


class LeaseExpiredError(GatewayError):
    """This incarnation has ended; a new one may join."""


class CertificateFilesError(GatewayError):
    """A listener's certificate, key or authorities cannot be used."""
