"""Errors of `sluicemq.kafka_io`.

KafkaIOError
├── KafkaConfigError      the client properties cannot be used
│   └── NoServersError    nothing names the bootstrap servers
├── OffsetsRewoundError   a partition ends before an offset that was already used
├── SettingsConflictError a setting differs from the cluster's
├── OtherVersionError     the cluster has another version than this release
├── ClockConflictError    this machine's clock is far from Kafka's, and either may be wrong
├── KafkaAccessError      the TLS handshake, authentication or authorization failed
└── KafkaNotReadyError    Kafka is unreachable, or a topic is missing
"""


class KafkaIOError(Exception):
    """Kafka cannot be used. The message states the cause and the remedy, and contains no secret."""


class KafkaConfigError(KafkaIOError):
    """The client properties cannot be used."""


class OffsetsRewoundError(KafkaIOError):
    """A partition ends before an offset that was already used."""


class PartitionsChangedError(KafkaIOError):
    """A topic has gained partitions since this process started."""

    def __init__(self, topic: str, before: int, now: int) -> None:
        super().__init__(
            f"{topic} has {now} partitions, but had {before} when this process started: start it again."
            " See 'More partitions' in docs/operations.md."
        )


class SettingsConflictError(KafkaIOError):
    """A binding setting differs from the cluster's."""


class OtherVersionError(KafkaIOError):
    """The cluster has another version than this release."""


class ClockConflictError(KafkaIOError):
    """This machine's clock is far from Kafka's, and either may be wrong."""


class KafkaAccessError(KafkaIOError):
    """The TLS handshake, authentication or authorization failed."""


class KafkaNotReadyError(KafkaIOError):
    """Kafka is unreachable, or a topic is missing."""


class NoServersError(KafkaConfigError):
    """Neither an argument nor the client properties name bootstrap servers."""
