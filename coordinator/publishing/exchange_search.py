"""Searches Kafka for the messages of QoS 2 exchanges that were begun but not confirmed."""

import threading
from collections.abc import Collection, Mapping

from sluicemq.contracts import delayed_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import packet_id_header
from sluicemq.contracts.session_event import InboundExchange
from sluicemq.formats import headers as h
from sluicemq.kafka_io import Kafka, Message
from sluicemq.kafka_io.offsets import Offsets, Partition
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of, record_headers

Begun = tuple[str, InboundExchange]
"""A client id and one of its exchanges."""
_Identity = tuple[bytes | None, bytes | None]  # the client id and packet id headers


class ExchangeSearch:
    """Methods block."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, partitions: Mapping[str, int]) -> None:
        self._topics = topics
        self._partitions = partitions
        self._cancelled = threading.Event()
        self._ranges = RangeReader(kafka, is_cancelled=self._cancelled.is_set)
        # High watermarks, because a message may follow an open transaction.
        self._offsets = Offsets(kafka, committed=False, is_cancelled=self._cancelled.is_set)

    def find(self, begun: Collection[Begun]) -> dict[Begun, Message]:
        """The messages that exist, in one pass over each partition; raises `KafkaException`."""
        wanted: dict[Partition, dict[_Identity, list[Begun]]] = {}
        for client_id, exchange in begun:
            topic, partition = _locate(self._topics, exchange.source_partition)
            if 0 <= partition < self._partitions[topic] and exchange.floor >= 0:
                identity = client_id.encode(), packet_id_header(exchange.packet_id)[1]
                wanted.setdefault((topic, partition), {}).setdefault(identity, []).append(
                    (client_id, exchange)
                )
        found: dict[Begun, Message] = {}
        for source, by_identity in wanted.items():
            end = self._offsets.end(*source)
            start = min(exchange.floor for same in by_identity.values() for _, exchange in same)
            for record in self._ranges.records(*source, min(start, end), end):
                headers = dict(record_headers(record))
                for client_id, exchange in by_identity.get(
                    (headers.get(h.CLIENT_ID), headers.get(h.PACKET_ID)), ()
                ):
                    if position_of(record)[1] >= exchange.floor:
                        found[client_id, exchange] = record
        return found

    def cancel(self) -> None:
        """Make current and later searches fail. Any thread may call it."""
        self._cancelled.set()


def _locate(topics: KafkaTopics, source: int) -> Partition:
    """The Kafka topic and partition that an exchange's `source_partition` stands for."""
    if source >= delayed_record.SOURCES:
        return topics.delayed, source - delayed_record.SOURCES
    return topics.publishes, source
