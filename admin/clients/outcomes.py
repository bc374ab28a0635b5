"""Records changes that go through Kafka, where a request that has failed can still take effect."""

from collections.abc import Iterator
from contextlib import contextmanager

from admin.clients.errors import ClusterTimeoutError, NotReadyError
from admin.errors import AdminError
from sluicemq.identity.changes import record_change


@contextmanager
def recorded(summary: str, /, **details: object) -> Iterator[None]:
    """Record the block's change, as `record_change` does, unless a session's owner or a check rejected it.

    An `AdminError` counts as unconfirmed, because Kafka may have rejected only a part of the change.
    """
    try:
        yield
    except ClusterTimeoutError, NotReadyError, AdminError, KeyboardInterrupt:
        record_change(f"Not confirmed: {summary}", **details)
        raise
    record_change(summary, **details)
