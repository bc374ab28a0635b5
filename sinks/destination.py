"""The supervisor's interface to a sink's destination: a session store, database or archive."""

import threading
from collections.abc import Iterable, Mapping
from typing import Protocol

from pyspark.sql import DataFrame

from sinks.errors import SinkError
from sinks.progress import Progress


class Writer(Protocol):
    """The `foreachBatch` callback; one instance per query."""

    known: dict[int, int | None]
    """The driver's last known position of each Kafka partition; None if nothing is stored."""
    failure: SinkError | None
    """The error that ended the query; Spark propagates exceptions only as text."""

    def __call__(self, batch: DataFrame, batch_id: int, /) -> None:
        """Write a batch; returns once all of it is stored."""
        ...


class Destination(Protocol):
    """An open destination. Its positions are authoritative, since they are committed with the data."""

    remedy: str
    """The advice that ends the error message when the destination is ahead of Kafka."""

    def positions(self, partitions: Iterable[int]) -> dict[int, int | None]:
        """The next offset of each partition; None if nothing is stored for it.

        Raises:
            StoreUnavailableError: The store is unavailable.
        """
        ...

    def writer(
        self, positions: Mapping[int, int | None], progress: Progress, stopping: threading.Event
    ) -> Writer:
        """A writer for one query that begins at these positions."""
        ...

    def problem(self) -> str | None:
        """Why it can lose or reject records although it responds, with the remedy; None if nothing is wrong.

        Raises:
            StoreUnavailableError: The store is unavailable.
        """
        ...

    def tidy(self, now: float) -> None:
        """Delete expired data or compact files, and log what was deleted; called periodically.

        Ages count back from `now`, in epoch seconds, and never from the clock (`sinks.log_time`).

        Raises:
            StoreUnavailableError: The store is unavailable.
        """
        ...

    def close(self) -> None:
        """Release its resources."""
        ...
