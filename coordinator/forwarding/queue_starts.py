"""Tells an edge where a new queue begins in `tbmq.msg.persisted`, so that its forwarder need not read the store."""

import asyncio

from coordinator.services import Answer, Peer, Services
from sluicemq.contracts.link.forwarding import GetQueueStart, QueueStart
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.retried_batches import RetriedBatches

_BATCH = 10_000  # queries that share a Kafka request

_Query = tuple[Peer, int, Answer]
"""With the partition of its queue."""


class QueueStarts:
    """Answers `GetQueueStart`."""

    def __init__(self, services: Services, kafka: Kafka, topic: str, partitions: int) -> None:
        self._offsets = Offsets(kafka)
        self._topic = topic
        self._partitions = partitions
        self._batches: RetriedBatches[_Query] = RetriedBatches(
            self._answer,
            lambda query: not query[0].is_closed,
            (KafkaException,),
            "where the queues of %d share group members begin",
            _BATCH,
        )
        self.stop = self._batches.stop
        services.on_query(GetQueueStart, self._enqueue)

    def _enqueue(self, peer: Peer, query: GetQueueStart, answer: Answer) -> None:
        self._batches.add((peer, partition_of(encode_key(query.key), self._partitions), answer))

    async def _answer(self, queries: list[_Query]) -> None:
        partitions = sorted({partition for _, partition, _ in queries})
        ends = await asyncio.to_thread(self._offsets.ends, self._topic, partitions)
        for _, partition, answer in queries:
            answer(QueueStart(ends[partition]))
