"""Detects at start-up that the offsets of `tbmq.msg.all` went back, and skips the lost ones on request.

A message's identity is its offset in that topic. Deduplication state and retained messages store such offsets, so a new
message that reused one would be acknowledged and then dropped as a duplicate.
"""

import itertools
import logging
from collections.abc import Iterable, Iterator
from contextlib import suppress

from sluicemq.contracts import retained_record, state_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.routed_record import decode_route
from sluicemq.contracts.state_record import GatewayState, RouterState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.kafka_config.errors import KafkaNotReadyError, OffsetsRewoundError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.topics import partition_counts

log = logging.getLogger(__name__)

UsedOffset = tuple[int, int]
"""A partition of `tbmq.msg.all`, and an offset that it once had."""

_RECENT = 200  # offsets read from the end of each partition that refers to `tbmq.msg.all`
_MARGIN = 100_000  # offsets skipped beyond the highest one found: sessions may hold slightly newer ones
_CHUNK = 50_000  # filler records between flushes; fits the producer's queue


def check_offsets(
    kafka: Kafka, topics: KafkaTopics, node: str, known: Iterable[UsedOffset], *, skip_lost: bool
) -> None:
    """Make sure that `tbmq.msg.all` will not reuse an offset. Blocks.

    Args:
        kafka: The cluster.
        topics: The names of its topics.
        node: This gateway.
        known: Offsets in the state that the gateway has loaded.
        skip_lost: Whether to pad the topic instead of raising.

    Raises:
        OffsetsRewoundError: A partition ends at or before an offset that was used.
        KafkaNotReadyError: Kafka does not answer.
    """
    highest: dict[int, int] = {}
    try:
        offsets = Offsets(kafka, committed=False, timeout=START_SECONDS)
        for partition, offset in itertools.chain(known, _recently_used(kafka, topics, node)):
            highest[partition] = max(offset, highest.get(partition, -1))
        ends = offsets.ends(topics.publishes)  # last, because the topic grows meanwhile
        rewound = "; ".join(
            f"partition {partition} ends at {end}, but offset {highest[partition]} was used"
            for partition, end in ends.items()
            if highest.get(partition, -1) >= end
        )
        if not rewound:
            return
        problem = f"{topics.publishes} was recreated, truncated or mirrored ({rewound})"
        if not skip_lost:
            raise OffsetsRewoundError(
                f"{problem}, so new messages would be dropped as duplicates. Restore the topic, or accept the "
                "loss: stop all gateways and start one with SLUICEMQ_SKIP_LOST_OFFSETS=true "
                "(see 'When offsets go back' in docs/development/kafka-format.md)."
            )
        log.warning("%s; skipping the lost offsets", problem)
        for partition, end in ends.items():
            _pad(kafka, offsets, topics.publishes, partition, max(end, highest.get(partition, 0)) + _MARGIN)
    except KafkaException as error:
        raise KafkaNotReadyError(
            f"Cannot verify the offsets of {topics.publishes}: {error.args[0].str()}. "
            f"Check Kafka at {kafka}, and run `sluicemq topics check`."
        ) from None


def _recently_used(kafka: Kafka, topics: KafkaTopics, node: str) -> Iterator[UsedOffset]:
    """Offsets named by the latest routed records, retained messages and status reports."""
    decoders = dict.fromkeys((topics.persisted, topics.shares, topics.downlink(node)), _routed)
    decoders |= {topics.retained: _retained, topics.states: _reported}
    # Up to the last stable offsets: a transaction that this node left open ends only once it has started.
    offsets = Offsets(kafka, timeout=START_SECONDS)
    ranges = RangeReader(kafka)
    partitions = [
        (topic, number)
        for topic, count in partition_counts(kafka, decoders).items()
        for number in range(count)
    ]
    for (topic, partition), end in offsets.ends_of(partitions).items():
        for record in ranges.records(topic, partition, max(0, end - _RECENT), end):
            with suppress(RecordError):
                yield from decoders[topic](record)


def _routed(record: Message) -> list[UsedOffset]:
    route = decode_route(record_headers(record))
    return [(route.partition, route.offset)]


def _retained(record: Message) -> list[UsedOffset]:
    retained = retained_record.decode(record.key(), record.value(), record_headers(record))
    return [(retained.partition, retained.offset)]


def _reported(record: Message) -> list[UsedOffset]:
    state = state_record.decode(record.key(), record.value())
    if not isinstance(state, GatewayState | RouterState):
        return []
    routed = state.router.routed if isinstance(state, GatewayState) else state.routed
    return [(partition, end - 1) for partition, end in enumerate(routed)]


def _pad(kafka: Kafka, offsets: Offsets, topic: str, partition: int, target: int) -> None:
    """Append probes without a sender, which every reader ignores; Kafka has no other way to advance an offset."""
    producer = new_producer(kafka, {"linger.ms": 20})
    key = PROBE_KEY.encode()
    end = offsets.end(topic, partition)
    while end < target:
        for _ in range(min(_CHUNK, target - end)):
            producer.produce(topic, b"", key, partition, timestamp=epoch_ms())
        unsent = producer.flush(START_SECONDS)
        before = end
        end = offsets.end(topic, partition)
        if unsent or end == before:
            raise KafkaNotReadyError(
                f"Kafka does not accept records for {topic} partition {partition}. Check its replicas and ACLs."
            )
