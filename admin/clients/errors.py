"""Errors of administrative operations on a cluster.

ClusterError
├── NotReadyError
├── ClusterTimeoutError
├── NotFoundError
├── ConflictError
└── RejectedError
"""


class ClusterError(Exception):
    """The operation failed, or its outcome is unknown."""


class NotReadyError(ClusterError):
    """The view is still loading, or Kafka is unavailable."""


class ClusterTimeoutError(ClusterError):
    """The operation was not confirmed in time; it may still take effect."""


class NotFoundError(ClusterError):
    """The session, subscription, retained message or component does not exist."""


class ConflictError(ClusterError):
    """The operation is not possible in the current state."""


class RejectedError(ClusterError):
    """The request is invalid."""
