"""The demo's temporary topics on an existing cluster."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from admin.errors import AdminError
from admin.kafka_topics import topic_administration
from sluicemq.kafka_io import KafkaConnection


def random_prefix(stem: str) -> str:
    """A topic prefix that nobody else uses, so that deleting its topics is safe."""
    return f"{stem}-{secrets.token_hex(6)}"


@contextmanager
def temporary_topics(kafka: KafkaConnection, prefix: str, report: Callable[[str], None]) -> Iterator[None]:
    """Delete the topics of a `random_prefix` after the block, however it ends.

    Kafka drops the consumer groups itself, once they have neither members nor offsets.

    Raises:
        AdminError: Kafka does not answer before the block. A failed cleanup is only reported.
    """
    with topic_administration(kafka) as administration:
        report(f"Using the topics {prefix}.* on Kafka cluster {administration.admin.cluster_id()}")
    try:
        yield
    finally:
        try:
            with topic_administration(kafka) as administration:
                names = administration.admin.names(f"{prefix}.")
                administration.admin.delete(names)
            report(f"Deleted the {len(names)} topics {prefix}.*")
        except AdminError as error:
            report(f"Warning: {error} Delete the topics {prefix}.* with Kafka's own tools.")
