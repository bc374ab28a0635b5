"""Sink errors.

SinkError
├── LogUnavailableError   Kafka is unavailable, or the topic is missing
├── StoreAheadError       the store's position is beyond the end of the topic
├── PositionLostError     the store's position moved back; replay from there
├── BatchFailedError      Spark could not run a batch
├── DeltaMissingError     the archive format is Delta, but Spark lacks its jars
├── ForeignTableError     the Delta table was not created by the archive sink
├── SinkStoppedError      shutdown interrupted a batch
└── SinkFailedError       the query failed repeatedly
"""


class SinkError(Exception):
    """Base class of sink errors; the message is one sentence."""


class LogUnavailableError(SinkError):
    """Kafka is unavailable, or the topic is missing; retry later."""


class StoreAheadError(SinkError):
    """The store is ahead of Kafka: it belongs to another cluster, or Kafka has lost records."""


class PositionLostError(SinkError):
    """The store lost committed writes: it was emptied, restored from a backup, or its machine crashed."""


class BatchFailedError(SinkError):
    """Spark could not run a batch; no data is lost."""


class DeltaMissingError(SinkError):
    """Spark lacks Delta Lake; `package` is the Maven coordinate that provides it."""

    def __init__(self, package: str) -> None:
        super().__init__(f"Delta Lake is not installed: add {package} to spark-submit --packages")


class ForeignTableError(SinkError):
    """No commit of the Delta table has Kafka offsets."""

    def __init__(self, location: str) -> None:
        super().__init__(
            f"{location} is a Delta table that the archive sink did not create: use another directory"
        )


class SinkStoppedError(SinkError):
    """The sink is stopping; the next run reads unwritten records from the log."""


class SinkFailedError(SinkError):
    """The query failed repeatedly; the message includes Spark's last error."""
