"""Errors of the router.

RoutingError
├── RouteTableError     the subscription table cannot be read from Kafka
│   ├── LogTruncatedError  a log ends before an offset that was read from it
│   └── PastTableError  compaction may have left a past table incomplete
├── ChangeError         a what-if change is invalid
├── ReplayError         a replay's options conflict with each other or with its checkpoint
├── CheckpointError     the stored position is damaged or does not match Kafka
├── QueryError          a query stalled or became obsolete; the supervisor replaces it
├── RouterFailedError   the query failed repeatedly, or Spark cannot run it
└── HooksError          a hook or its configuration is invalid
"""

from sluicemq.formats.errors import PositionError as PositionError


class RoutingError(Exception):
    """The base class. Messages state the failure, then the remedy."""


class RouteTableError(RoutingError):
    """The subscription table cannot be read from Kafka."""


class LogTruncatedError(RouteTableError):
    """A log ends before an offset that was read from it."""


class PastTableError(RouteTableError):
    """Compaction may have left a past table incomplete."""


class ChangeError(RoutingError, ValueError):
    """A what-if change to the subscription table is invalid."""


class ReplayError(RoutingError):
    """A replay cannot run with the given options."""


class CheckpointError(RoutingError):
    """The stored position is damaged or does not match Kafka."""


class QueryError(RoutingError):
    """A query stalled or became obsolete."""


class RouterFailedError(RoutingError):
    """The query failed repeatedly, or Spark cannot run it; the message says why."""


class HooksError(RoutingError):
    """A hook or its configuration is invalid; the message gives its location."""


MomentError = PositionError
"""Its name in earlier releases."""
