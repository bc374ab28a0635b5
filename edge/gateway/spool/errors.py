"""Errors of the spool.

GatewayError
└── SpoolError              the spool cannot be used
    └── SpoolWriteError     a write has failed, and may succeed later
"""

from edge.gateway.errors import GatewayError


class SpoolError(GatewayError):
    """The spool cannot be used; the message says what to change."""


class SpoolWriteError(SpoolError):
    """A write has failed, and may succeed later."""
