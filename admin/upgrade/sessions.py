"""Converts `tbmq.client.session`, and the session events that no owner has read.

An event cannot be changed in place. So a partition's unread events are appended again, translated and in their order,
and the owners' offset moves to the first copy. That is one transaction with the partition's records, so the step can be
killed at any point.
"""

from collections.abc import Iterator
from contextlib import closing

from admin.formatting import counted
from admin.upgrade.context import Cluster, Progress
from admin.upgrade.old_sessions import OldPartition
from admin.upgrade.producer import upgrade_producer
from admin.upgrade.unconfirmed import Search
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.ordering import TopicPartitioner
from sluicemq.kafka_io import Message, TopicPartition
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.groups.members import committed_offsets
from sluicemq.kafka_io.groups.positions import Positions
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ordering import read_rules
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.transactions import transaction

_PATIENCE = 120.0  # seconds; Kafka takes up to 40 to abort the transaction of a node that was killed


def convert_sessions(cluster: Cluster, progress: Progress) -> None:
    """Raises `KafkaException` or `KafkaIOError`."""
    kafka = cluster.kafka
    topics = cluster.topics
    group = sessions_group(topics.prefix)
    producer = upgrade_producer(cluster)
    offsets = Offsets(kafka, committed=False)
    reader = RangeReader(kafka, timeout=_PATIENCE)
    positions = Positions(kafka, topics.positions, group, topics.session_requests)

    with closing(new_consumer(kafka, {"group.id": group})) as lookup:
        ends = offsets.ends(topics.session_requests)
        committed = committed_offsets(lookup, topics.session_requests, ends, _PATIENCE)
        membership = lookup.consumer_group_metadata()
    starts = {number: copy.offset for number, copy in positions.read(offsets, reader).items()}
    starts |= {position.partition: position.offset for position in committed if position.offset >= 0}

    def unread(number: int) -> Iterator[Message]:
        return reader.records(topics.session_requests, number, starts.get(number, 0), ends[number])

    partitions = {}
    for number, end in offsets.ends(topics.sessions).items():
        partitions[number] = OldPartition(reader.records(topics.sessions, number, 0, end), unread(number))
        progress(f"read {len(partitions)} of {counted(len(ends), 'partition')}")

    search = Search(topics, offsets, reader)
    search.find_exchanges(
        [exchange for partition in partitions.values() for exchange in partition.unconfirmed]
    )
    search.find_wills([will for partition in partitions.values() for will in partition.announced])
    for record in search.unretained():
        with transaction(producer, kafka) as opened:
            opened.produce(topics.retained, *record)

    partitioner = TopicPartitioner(read_rules(kafka, topics), offsets.partition_count(topics.publishes))
    for number, partition in partitions.items():
        if partition.is_current:
            continue
        with transaction(producer, kafka) as opened:
            for record in partition.records(search.found):
                opened.produce(topics.sessions, *record, number)
            for record in partition.presence_messages():
                opened.produce(topics.publishes, *record, partitioner.partition(record.key))
            if partition.has_old_events:
                for record in partition.events(unread(number), search.found):
                    opened.produce(topics.session_requests, *record, number)
                first_copy = [TopicPartition(topics.session_requests, number, ends[number])]
                positions.write(opened, first_copy)
                opened.send_offsets(first_copy, membership)
        progress(f"converted partition {number}")
