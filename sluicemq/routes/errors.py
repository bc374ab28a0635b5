"""Errors of the subscription table and of replays. The router adds its own in routing.errors.

RoutingError
├── RouteTableError        the subscription table cannot be read from Kafka
│   ├── LogTruncatedError  a log ends before an offset that was read from it
│   └── PastTableError     compaction may have left a past table incomplete
├── ChangeError            a what-if change is invalid
└── ReplayError            a replay's options conflict with each other or with its checkpoint
"""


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
