"""Checks at startup that Kafka accepts this client.

Kafka clients retry a failed handshake or login forever, so without this check a wrong password looks like a timeout.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable

from confluent_kafka import KafkaError, KafkaException

from kafkaio.clients import new_admin
from kafkaio.connection import Kafka, resolve
from kafkaio.errors import KafkaAccessError

log = logging.getLogger(__name__)

_ATTEMPT = 0.3  # seconds between looks at the client's errors


def check_access(
    kafka: Kafka,
    *,
    read: Iterable[str] = (),
    write: Iterable[str] = (),
    groups: Iterable[str] = (),
    transactional_ids: Iterable[str] = (),
) -> bool:
    """Connect once. Returns False if Kafka is unreachable.

    Raises:
        KafkaAccessError: The handshake or the login failed.
    """
    del read, write, groups, transactional_ids
    connection = resolve(kafka)
    errors: list[KafkaError] = []
    admin = new_admin(connection, {"error_cb": errors.append})
    deadline = time.monotonic() + connection.timeout_ms / 1_000
    while time.monotonic() < deadline:
        try:
            admin.list_topics(timeout=_ATTEMPT)
            return True
        except KafkaException:
            admin.poll(0)
        for error in errors:
            if error.code() in (KafkaError._AUTHENTICATION, KafkaError._SSL):
                raise KafkaAccessError(f"Kafka at {connection} rejected the connection: {error.str()}")
    return False
