"""The options with which Spark's Kafka source reads `tbmq.msg.all`."""

from __future__ import annotations

import json
from collections.abc import Mapping

from sluicemq.formats.message_topics import MessageTopics
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_config.spark_timeouts import reading_options

OFFSETS_PER_BATCH = 500_000
"""A micro-batch's bound, so that a backlog drains in steps (a real-time batch is bounded by its time)."""


def source_options(bootstrap: Kafka, topics: MessageTopics) -> dict[str, str]:
    """Options for both batch and streaming reads of `tbmq.msg.all`."""
    return {
        **spark_options(bootstrap),
        **reading_options(bootstrap),
        "subscribe": topics.publishes,
        "includeHeaders": "true",
        # The first start routes the existing backlog; a restart resumes from its stored offsets.
        "startingOffsets": "earliest",
        # Records of aborted transactions were never published.
        "kafka.isolation.level": "read_committed",
        "kafka.allow.auto.create.topics": "false",
        # Skip what retention has deleted. Real-time mode ignores this option, so the router skips it too.
        "failOnDataLoss": "false",
    }


def stream_options(
    bootstrap: Kafka, topics: MessageTopics, bounded: bool, offsets: Mapping[int, int] | None
) -> dict[str, str]:
    """Options for a stream, from `offsets` or else the log's start. Real-time mode cannot be `bounded`."""
    options = source_options(bootstrap, topics)
    if offsets is not None:
        options["startingOffsets"] = json.dumps({topics.publishes: offsets})
    options["fetchOffset.numRetries"] = "5"
    options["fetchOffset.retryIntervalMs"] = "100"
    if bounded:
        options["maxOffsetsPerTrigger"] = str(OFFSETS_PER_BATCH)
    return options
