"""Queries about a consumer group: its members and its offsets."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition

from kafkaio.clients import new_consumer
from kafkaio.metadata_requests import request_leaders
from kafkaio.shared_clients import shared_clients
from sluicemq.kafka.connection import Kafka

log = logging.getLogger(__name__)

_POLL = 0.05  # seconds
_DESCRIBE = 2.0  # seconds; short, so that a broker that has gone silent is noticed


@dataclass(frozen=True)
class GroupMembers:
    """A group as its coordinator sees it."""

    client_ids: frozenset[str] = frozenset()
    coordinator: int | None = None
    """The broker's id; None if no broker knows the group."""
    is_stable: bool = False
    """False during a rebalance, in which even dead members may outlast their session timeout."""


class GroupDescriber:
    """Describes one group."""

    def __init__(self, kafka: Kafka, group: str, topic: str) -> None:
        """`topic` is one that the group reads."""
        self._clients, self._group, self._topic = shared_clients(kafka), group, topic
        self.round_trip = self._clients.round_trip
        self._failing_since: float | None = None

    def describe(self) -> GroupMembers | None:
        """The group now; None unless every broker answers and at most one claims to coordinate it."""
        admin, timeout = self._clients.admin, self.round_trip.limit(_DESCRIBE)
        try:
            # Not describe_consumer_groups: it aborts the process if the coordinator disconnects (librdkafka#4605).
            found = admin.list_groups(self._group, timeout=timeout)
        except KafkaException as error:
            log.info("Cannot describe the group %s: %s", self._group, error.args[0].str())
            # An admin client updates its list of brokers only every 10 s, and would keep waiting for a lost one.
            request_leaders(admin, self._topic, 0)
            self._failing_since = self._failing_since or time.monotonic()
            self._clients.failing_since(self._failing_since)
            return None
        self._failing_since = None
        if not found:
            return GroupMembers()
        group: Any = found[0]  # its type stubs declare every field as None
        if len(found) > 1 or group.error is not None:
            return None
        client_ids = frozenset(str(member.client_id) for member in group.members)
        return GroupMembers(client_ids, group.broker.id, group.state == "Stable")


def committed_offsets(
    consumer: Consumer, topic: str, partitions: Iterable[int], timeout: float
) -> list[TopicPartition]:
    """The offsets of the consumer's group, negative where there is none. Raises `KafkaException`."""
    found = consumer.committed([TopicPartition(topic, number) for number in partitions], timeout=timeout)
    for one in found:
        if one.error is not None:
            raise KafkaException(one.error)
    return found


def await_committed(kafka: Kafka, group: str, topic: str, offsets: Mapping[int, int], seconds: float) -> bool:
    """Whether a group commits the records at these offsets, by partition, in time. Blocks."""
    deadline = time.monotonic() + seconds
    with closing(new_consumer(kafka, {"group.id": group})) as consumer:
        while (left := deadline - time.monotonic()) > 0:
            with suppress(KafkaException):
                found = committed_offsets(consumer, topic, offsets, left)
                if all(one.offset > offsets[one.partition] for one in found):
                    return True
            time.sleep(_POLL)
    return False
