"""Queries about a consumer group: its members and its offsets."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient

from kafkaio.clients import new_admin
from kafkaio.connection import Kafka

log = logging.getLogger(__name__)

_DESCRIBE = 2.0  # seconds; short, so that a broker that has gone silent is noticed
_CONNECT = 5.0  # seconds for a new client's first answer


@dataclass(frozen=True)
class GroupMembers:
    """A group as its coordinator sees it."""

    client_ids: frozenset[str] = frozenset()
    coordinator: int | None = None
    """The broker's id; None if no broker knows the group."""
    is_stable: bool = False
    """False during a rebalance, in which even dead members may outlast their session timeout."""


class GroupDescriber:
    """Describes one group, on a client that is replaced only after a failure. Not thread-safe."""

    def __init__(self, kafka: Kafka, group: str) -> None:
        self._kafka, self._group = kafka, group
        self._admin: AdminClient | None = None

    def describe(self) -> GroupMembers | None:
        """The group now; None unless every broker answers and at most one claims to coordinate it."""
        timeout = _DESCRIBE
        if self._admin is None:
            self._admin, timeout = new_admin(self._kafka), _CONNECT
        try:
            # Not describe_consumer_groups: it aborts the process if the coordinator disconnects (librdkafka#4605).
            found = self._admin.list_groups(self._group, timeout=timeout)
        except KafkaException as error:
            log.info("Cannot describe the group %s: %s", self._group, error.args[0].str())
            self.close()  # it would keep asking brokers that have left the cluster
            return None
        if not found:
            return GroupMembers()
        group: Any = found[0]  # its type stubs declare every field as None
        if len(found) > 1 or group.error is not None:
            return None
        client_ids = frozenset(str(member.client_id) for member in group.members)
        return GroupMembers(client_ids, group.broker.id, group.state == "Stable")

    def close(self) -> None:
        """Disconnect. A later query reconnects."""
        self._admin = None


def committed_offsets(
    consumer: Consumer, topic: str, partitions: Iterable[int], timeout: float = _CONNECT
) -> list[TopicPartition]:
    """The offsets of the consumer's group, negative where there is none. Raises `KafkaException`."""
    found = consumer.committed([TopicPartition(topic, number) for number in partitions], timeout=timeout)
    for one in found:
        if one.error is not None:
            raise KafkaException(one.error)
    return found
