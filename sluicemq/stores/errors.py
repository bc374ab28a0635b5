"""Store errors.

StoreError
├── StoreUrlError (also a ValueError)   the URL is invalid or unsupported
├── StoreUnavailableError               the store is unreachable or rejected the request
│   └── StoreFullError                  Redis has reached its memory limit
├── StoreVersionError                   the store is of another release; an AdminError, so any command shows it
└── StalePositionError                  another writer has moved the partition's position
"""

from sluicemq.contracts.admin_error import AdminError


class StoreError(Exception):
    """Base class of store errors; the message is one sentence."""


class StoreUrlError(StoreError, ValueError):
    """The URL is invalid or unsupported."""


class StoreUnavailableError(StoreError):
    """The store is unreachable or rejected the request. A write may or may not have been applied; retry later."""

    def __init__(self, url: str, reason: str) -> None:
        """`url` without its password; `reason` is the client library's message."""
        super().__init__(f"the store at {url} cannot be used: {reason}")
        self.url = url


class StoreFullError(StoreUnavailableError):
    """Redis has reached its memory limit. Nothing is written; reads and deletions still work."""

    def __init__(self, url: str) -> None:
        """`url` without its password."""
        super().__init__(
            url, "it is full; raise maxmemory, or give the sink a lower --limit or --ttl-seconds"
        )


class StoreVersionError(StoreError, AdminError):
    """The store is of another release. Waiting does not help; the message says what does."""


class StalePositionError(StoreError):
    """Another writer has moved the stored position, so nothing was written.

    The caller must reload the partition's position and resume from there.
    """

    def __init__(self, partition: int, expected: int | None, stored: int | None) -> None:
        """Positions as next offsets; None where the partition is not known."""
        super().__init__(
            f"partition {partition}: the batch starts at offset {expected}, but the store is at {stored}"
        )
        self.partition = partition
