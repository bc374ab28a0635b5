"""This life of this node: what it found in Kafka, and what most of its parts share."""

from __future__ import annotations

import uuid
from collections.abc import Callable

from contracts.kafka_topics import parse_topic_properties
from contracts.ordering import TopicPartitioner
from contracts.record_sizes import (
    LARGEST_RECORD_BYTES,
)
from coordinator.kafka_setup import essential_topics, prepare_kafka
from coordinator.sessions.membership import member_name
from coordinator.subscriptions.exclusive_claims import ExclusiveClaims
from coordinator.subscriptions.groups import ShareGroups
from coordinator.subscriptions.pending_routes import PendingRoutes
from edge.gateway.connections.connection import Connection
from edge.gateway.settings.config import GatewayConfig
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.local import LocalSubscriptions
from kafkaio.appender import Appender
from kafkaio.destinations import Destinations
from kafkaio.ordering import read_rules
from kafkaio.record_limits import check_packet_limit
from kafkaio.topics import partition_counts
from telemetry.counters import Counters


class EdgeContext:
    """What several parts are made of."""

    def __init__(
        self, config: GatewayConfig, counters: Counters, on_fatal: Callable[[Exception], None] | None = None
    ) -> None:
        """Create the node's own Kafka topics, and ask Kafka for what else it has.

        Raises:
            KafkaNotReadyError: Kafka does not answer, or lacks a topic.
        """
        self.config, self.counters = config, counters
        self.node, self.kafka, self.topics = config.node, config.connection, config.topics
        prepare_kafka(self.kafka, self.topics, self.node)
        check_packet_limit(self.kafka, self.topics, config.max_packet_size)
        required = [*essential_topics(self.topics, self.node), self.topics.traces, self.topics.states]
        if config.historical_interval:
            required.append(self.topics.historical)
        self.partitions = partition_counts(self.kafka, required)
        """Partition counts by Kafka topic."""
        self.sources = self.partitions[self.topics.publishes]
        """Partitions of `tbmq.msg.all`."""
        self.partitioner = TopicPartitioner(read_rules(self.kafka, self.topics), self.sources)
        """Chooses a message's partition of `tbmq.msg.all`."""
        self.tables = self.partitions[self.topics.subscriptions]
        """Partitions of `tbmq.client.subscriptions`."""
        self.me = (self.node, uuid.uuid4().hex)
        """Node and boot."""
        self.member = member_name(self.me)
        """How its consumer groups call it."""
        self.session_timeout_ms = round(config.session_timeout * 1_000)
        self.application_properties = parse_topic_properties(config.application_topic_properties)
        # Whatever its own packet limit, it copies retained messages that other gateways have accepted.
        self.appender = Appender(self.kafka, on_fatal, LARGEST_RECORD_BYTES)
        self.destinations = Destinations(self.kafka)
        self.local: LocalSubscriptions[Connection] = LocalSubscriptions()
        self.fresh = PendingRoutes()
        self.marks = DeduplicationOffsets()
        self.groups = ShareGroups()
        self.claims = ExclusiveClaims()
