"""Errors of bridges and webhooks. Their messages appear in the status, so they never contain a secret.

IntegrationError           the attempt has failed, and is repeated
├── ConnectionEndedError   a broker has rejected or closed the connection, or left a packet unanswered
└── RejectedError          no attempt can deliver this message
"""

from sluicemq.contracts.admin_error import AdminError


class IntegrationError(AdminError):
    """An attempt has failed."""

    may_be_refusal = False
    """Whether one message or filter may be the cause, so that the others should not wait long for a connection."""


class ConnectionEndedError(IntegrationError):
    """A broker has rejected or closed the connection, with this reason code or none."""

    def __init__(self, message: str, reason_code: int | None) -> None:
        super().__init__(message)
        self.reason_code = reason_code


class RejectedError(IntegrationError):
    """A message belongs on the dead-letter topic."""
