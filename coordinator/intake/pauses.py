"""Keeps the order of `tbmq.msg.hooked` across a pause of `sluicemq topics grow` (I3).

Its partition follows the source partition, which the pause changes for many topics. So the command ends each partition
with a `Pause`, and no intake reads beyond that until all have reached theirs.
"""

from contextlib import closing, suppress

from coordinator.intake.records import Entry
from sluicemq.contracts.consumer_groups import intake_group
from sluicemq.contracts.hooked_record import Pause, taken_before
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.groups.members import committed_offsets


def first_held(entries: list[Entry], kafka: Kafka, topics: KafkaTopics) -> int | None:
    """The index of the first entry that must wait, if any. At a pause, it blocks for a request to Kafka."""
    for index, entry in enumerate(entries):
        if isinstance(entry.content, Pause) and not _is_reached(entry.content, kafka, topics):
            return index
    return None


def _is_reached(pause: Pause, kafka: Kafka, topics: KafkaTopics) -> bool:
    group = {"group.id": intake_group(topics.prefix)}
    seconds = round_trip(kafka).request_seconds
    with suppress(KafkaException), closing(new_consumer(kafka, group)) as consumer:
        positions = committed_offsets(consumer, topics.inbox, range(len(pause.ends)), seconds)
        return all(taken_before(at.metadata or "") >= pause.ends[at.partition] for at in positions)
    return False
