"""Notices a client that has lost every broker, so that its owner can replace it (I16).

A broker that has fenced itself, as after a pause, answers with metadata that lists no brokers. librdkafka then drops
all its connections, and sometimes never bootstraps again (librdkafka#5301). It reports no error.
"""

import time
from concurrent.futures import Future

from confluent_kafka import Consumer, Producer

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS
from sluicemq.kafka_io.metadata_requests import request_leaders
from sluicemq.kafka_io.query_client import Topics
from sluicemq.kafka_io.shared_clients import shared_clients

_QUIET = 15.0  # seconds without a sign of life before the client is asked; rare, because it costs a request
_RECHECK = 1.0  # seconds between checks while it has no broker
_CONNECT = 5.0  # seconds that it then gets to connect


class ConnectionWatch:
    """For the thread that uses the client."""

    def __init__(self, kafka: Kafka) -> None:
        self._clients = shared_clients(kafka)
        self._round_trip = self._clients.round_trip
        self.reset()

    def reset(self) -> None:
        """The client has received something, or is new."""
        self._check_at = time.monotonic() + _QUIET
        self._disconnected_at: float | None = None
        self._lookup: Future[Topics] | None = None
        self._reachable_at: float | None = None

    def is_lost(self, client: Consumer | Producer, topic: str) -> bool:
        """Whether the client has been without a broker for too long. Call it regularly; it does not block."""
        if (now := time.monotonic()) < self._check_at:
            return False
        if not request_leaders(client, topic):
            self._check_at = now + _RECHECK
            self._disconnected_at = self._disconnected_at or now
            return now - self._disconnected_at > self._round_trip.limit(_CONNECT, CONNECT_ROUND_TRIPS)
        self.reset()
        return False

    def is_lost_alone(self, client: Consumer | Producer, topic: str) -> bool:
        """As `is_lost`, while another client has long had answers. For one that is costly to give up."""
        if not self.is_lost(client, topic):
            return False
        if self._lookup is None or self._lookup.done():
            is_answered = self._lookup is not None and self._lookup.exception() is None
            self._reachable_at = (self._reachable_at or time.monotonic()) if is_answered else None
            self._lookup = self._clients.look_up(topic)
            if self._reachable_at is not None:
                return time.monotonic() - self._reachable_at > self._round_trip.patience(CONNECT_ROUND_TRIPS)
        return False
