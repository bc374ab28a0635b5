"""Queries about a consumer group: its members and its offsets."""

import logging
import threading
import time
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
lazy from kafka.errors import KafkaError as PythonKafkaError

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.metadata import Metadata
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.shared_clients import shared_clients
lazy from sluicemq.kafka_io.admin.python_admin import new_python_admin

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
        self._clients = shared_clients(kafka)
        self._group = group
        self._topic = topic
        self.round_trip = self._clients.round_trip
        self._failing_since: float | None = None
        self._newer_requests: _NewerRequests | None = None

    def close(self) -> None:
        """Disconnect its own client, if it has one."""
        if self._newer_requests is not None:
            self._newer_requests.close()

    def describe(self) -> GroupMembers | None:
        """The group now; None unless every broker answers and at most one claims to coordinate it."""
        admin = self._clients.admin
        timeout = self.round_trip.limit(_DESCRIBE)
        if self._newer_requests is not None:
            return self._newer_requests.describe(self._group, timeout)
        try:
            # Not describe_consumer_groups: it aborts the process if the coordinator disconnects (librdkafka#4605).
            found = admin.list_groups(self._group, timeout=timeout)
        except KafkaException as error:
            if error.args[0].code() == KafkaError._UNSUPPORTED_FEATURE:
                self._newer_requests = _NewerRequests(self._clients.connection)
                return self.describe()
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


class _NewerRequests:
    """Describes a group with kafka-python, for a service that lacks version 0 of the requests.

    librdkafka sends no other (librdkafka#5205). Any thread may call it.
    """

    def __init__(self, kafka: Kafka) -> None:
        self._kafka = kafka
        self._lock = threading.RLock()
        self._client: Any = None

    def describe(self, group: str, timeout: float) -> GroupMembers | None:
        with self._lock:
            try:
                self._client = self._client or new_python_admin(self._kafka, timeout)
                return self._describe(group)
            except (PythonKafkaError, KafkaException, KafkaIOError, OSError, RuntimeError) as error:
                log.info("Cannot describe the group %s: %s", group, error)
                self.close()
                return None

    def close(self) -> None:
        with self._lock:
            client = self._client
            self._client = None
            if client is not None:
                client.close()

    def _describe(self, group: str) -> GroupMembers | None:
        coordinators = [
            broker
            for broker in Metadata(self._kafka).racks()
            if any(found["group_id"] == group for found in self._client.list_groups([broker]))
        ]
        if len(coordinators) != 1:
            return None if coordinators else GroupMembers()
        described = self._client.describe_groups([group], group_coordinator_id=coordinators[0])[group]
        if described["error"] is not None:
            return None
        client_ids = frozenset(str(member["client_id"]) for member in described["members"])
        return GroupMembers(client_ids, coordinators[0], described["group_state"] == "Stable")


def committed_offsets(
    consumer: Consumer, topic: str, partitions: Iterable[int], timeout: float
) -> list[TopicPartition]:
    """The offsets of the consumer's group, negative where there is none. Raises `KafkaException`."""
    found = consumer.committed([TopicPartition(topic, number) for number in partitions], timeout=timeout)
    for position in found:
        if position.error is not None:
            raise KafkaException(position.error)
    return found


def await_committed(kafka: Kafka, group: str, topic: str, offsets: Mapping[int, int], seconds: float) -> bool:
    """Whether a group commits the records at these offsets, by partition, in time. Blocks."""
    deadline = time.monotonic() + seconds
    with closing(new_consumer(kafka, {"group.id": group})) as consumer:
        while (left := deadline - time.monotonic()) > 0:
            with suppress(KafkaException):
                found = committed_offsets(consumer, topic, offsets, left)
                if all(position.offset > offsets[position.partition] for position in found):
                    return True
            time.sleep(_POLL)
    return False
