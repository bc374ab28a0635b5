"""Writes a request to Kafka, and waits for the records that answer it."""

import time
from collections.abc import Callable, Generator
from contextlib import closing

from sluicemq.kafka_io import Kafka, Message
from sluicemq.kafka_io.batches import follow
from sluicemq.kafka_io.offsets import from_end
from sluicemq.kafka_io.writing import Record, Writer


def ask(
    kafka: Kafka, writer: Writer, request: Record, answers_topic: str, key: str, seconds: Callable[[], float]
) -> Generator[Message]:
    """Yield the answers that have this key, until the time is up. `seconds` may grow if Kafka slows down.

    Raises:
        KafkaException, KafkaNotReadyError: Kafka is unavailable.
    """
    start = from_end(kafka, answers_topic)  # before the request, or a quick answer would be missed
    writer.write_all([request])
    began_at = time.monotonic()
    with closing(follow(kafka, start)) as answers:
        while time.monotonic() - began_at < seconds():
            answer = next(answers)
            if answer is not None and answer.key() == key.encode():
                yield answer
