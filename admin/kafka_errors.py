"""Translates the errors of sluicemq.kafka_io into those of the command line and the API."""

from collections.abc import Iterator
from contextlib import contextmanager

from admin.errors import AdminError, KafkaUnavailableError, UsageError
from sluicemq.kafka_config.errors import KafkaConfigError, KafkaIOError, KafkaNotReadyError
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.topics import TopicRejectedError


@contextmanager
def admin_errors() -> Iterator[None]:
    """Raise the matching AdminError for a KafkaIOError or KafkaException in the block."""
    try:
        yield
    except KafkaException as error:
        raise KafkaUnavailableError(
            f"Kafka has failed a request: {error.args[0].str().rstrip('.')}."
        ) from error
    except KafkaIOError as error:
        message = f"{str(error).rstrip('.')}."
        if isinstance(error, KafkaConfigError):
            raise UsageError(message) from error
        if isinstance(error, KafkaNotReadyError) and not isinstance(error, TopicRejectedError):
            raise KafkaUnavailableError(message) from error
        raise AdminError(message) from error
