"""Saves the Kafka records of a failed run as text, so that they can be searched without a broker."""

from collections.abc import Callable, Iterator
from pathlib import Path

from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from tests.chaos.timeline import clock_time


def dump_kafka(kafka: Kafka, folder: Path, report: Callable[[str], None]) -> None:
    """Write a file per topic and a line per committed record. A Kafka error is reported, not raised."""
    folder.mkdir()
    try:
        offsets = Offsets(kafka)
        reader = RangeReader(kafka)
        for topic, partitions in offsets.topics().items():
            if topic.startswith("__"):
                continue
            with (folder / f"{topic}.txt").open("w", encoding="utf-8") as file:
                for partition, end in offsets.ends(topic, partitions).items():
                    file.writelines(_lines(reader, topic, partition, end))
    except KafkaException as error:
        report(f"The records in {folder} are incomplete: {error}")


def _lines(reader: RangeReader, topic: str, partition: int, end: int) -> Iterator[str]:
    for record in reader.records(topic, partition, 0, end):
        at = clock_time(record.timestamp()[1] / 1000)
        headers = " ".join(f"{name}={value!r}" for name, value in record_headers(record))
        yield f"{at} {partition}@{record.offset()} {record.key()!r} {record.value()!r} {headers}\n"
