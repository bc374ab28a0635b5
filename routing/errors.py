"""Errors of the router.

RoutingError (sluicemq.routes.errors)
├── CheckpointError     the stored position is damaged or does not match Kafka
├── QueryError          a query stalled or became obsolete; the supervisor replaces it
├── RouterFailedError   the query failed repeatedly, or Spark cannot run it
└── HooksError          a hook or its configuration is invalid
"""

from sluicemq.routes.errors import RoutingError


class CheckpointError(RoutingError):
    """The stored position is damaged or does not match Kafka."""


class QueryError(RoutingError):
    """A query stalled or became obsolete."""


class RouterFailedError(RoutingError):
    """The query failed repeatedly, or Spark cannot run it; the message says why."""


class HooksError(RoutingError):
    """A hook or its configuration is invalid; the message gives its location."""
