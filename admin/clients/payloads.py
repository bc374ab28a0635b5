"""Reads the payloads of retained messages, which the view does not keep."""

from collections.abc import Collection, Mapping

from admin.clients.errors import NotFoundError, NotReadyError
from admin.clients.previews import preview
from admin.clients.retained import Place
from sluicemq.contracts import retained_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers

_PREVIEWED_BYTES = 64 << 10  # a preview reads the whole record
_KEPT_PREVIEWS = 1_000


class Payloads:
    """Reads complete retained messages from Kafka by offset. Thread-safe."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topic = topics.retained
        self._previews: dict[Place, str] = {}
        """Of the latest calls, because a page asks for the same ones every few seconds."""

    def read(self, topic: str, place: Place) -> PublishRecord:
        """Read the retained message at a partition and offset.

        Raises:
            NotReadyError: Kafka is unavailable.
            NotFoundError: The message has just been replaced.
        """
        found = self._records_at(place.partition, [place.offset])
        try:
            message = found[place.offset]
            record = retained_record.decode(message.key(), message.value(), record_headers(message)).record
        except KeyError, RecordError:
            raise NotFoundError(f"the retained message on {topic!r} is being replaced: try again") from None
        return record

    def previews(self, places: Collection[Place]) -> Mapping[Place, str]:
        """The beginnings of retained messages, except of large ones and of those that have just been replaced.

        Raises:
            NotReadyError: Kafka is unavailable.
        """
        known = dict(self._previews)
        missing = [place for place in places if place not in known and place.size <= _PREVIEWED_BYTES]
        for partition in {place.partition for place in missing}:
            wanted = {place.offset: place for place in missing if place.partition == partition}
            for offset, message in self._records_at(partition, wanted).items():
                known[wanted[offset]] = preview(message.value() or b"", wanted[offset].size)
        self._previews = dict(list(known.items())[-_KEPT_PREVIEWS:])
        return known

    def _records_at(self, partition: int, offsets: Collection[int]) -> dict[int, Message]:
        try:
            return RangeReader(self._kafka).at(self._topic, partition, offsets)
        except KafkaException as error:
            raise NotReadyError(f"Kafka at {self._kafka} is unavailable: {error}") from error
