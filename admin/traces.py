"""A trace as whoever asks for it has it: switched on for all gateways through Kafka, read as its steps come."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator
from typing import Any

from admin.errors import AdminError
from contracts import trace_record
from contracts.errors import RecordError
from contracts.kafka_topics import KafkaTopics
from contracts.trace_record import TraceSwitch
from kafkaio import Kafka, KafkaException, TopicPartition
from kafkaio.batches import follow
from kafkaio.clients import new_producer
from kafkaio.offsets import Offsets

SECONDS_TO_ANSWER = 15.0


class Trace:
    """One trace. Its steps are read from the moment on when it was made."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, client_id: str | None, filter: str | None) -> None:
        """Prepare; `begin` switches it on.

        Raises:
            AdminError: Kafka does not answer, or lacks the topics.
        """
        self.id = uuid.uuid4().hex[:12]
        self._kafka, self._topics = kafka, topics
        self._client_id, self._filter = client_id, filter
        self._until = 0.0
        try:
            with Offsets(kafka, timeout=SECONDS_TO_ANSWER) as offsets:
                end = offsets.ends(topics.trace_steps)[0]
        except KafkaException as error:
            raise self._failed(error) from None
        self._records = follow(kafka, TopicPartition(topics.trace_steps, 0, end))

    def begin(self, seconds: float) -> None:
        """Switch it on, for so long.

        Raises:
            AdminError: Kafka does not take it.
        """
        self._until = time.time() + seconds
        self._switch(round(self._until * 1_000))

    def steps(self) -> Iterator[dict[str, Any] | None]:
        """Its steps as they come, and None now and then, until its time is over."""
        while time.time() < self._until:
            message = next(self._records)
            if message is None:
                yield None
                continue
            try:
                step = trace_record.decode_step(message.value())
            except RecordError:
                continue  # not one of ours
            if self.id in step["traces"]:
                yield step

    def end(self) -> None:
        """Switch it off, and let go of Kafka.

        Raises:
            AdminError: Kafka does not take it; then it ends when its time is over.
        """
        try:
            self._switch(0)
        finally:
            self._records.close()

    def _switch(self, until_ms: int) -> None:
        key, value = trace_record.encode_switch(TraceSwitch(self.id, self._client_id, self._filter, until_ms))
        failed: list[KafkaException] = []
        producer = new_producer(self._kafka)
        producer.produce(
            self._topics.traces, value, key,
            on_delivery=lambda error, _: failed.append(KafkaException(error)) if error else None,
        )  # fmt: skip
        if producer.flush(SECONDS_TO_ANSWER):
            raise AdminError(f"Kafka at {self._kafka} does not answer.")
        if failed:
            raise self._failed(failed[0])

    def _failed(self, error: KafkaException) -> AdminError:
        why = error.args[0].str()
        return AdminError(
            f"Kafka at {self._kafka} has no traces ({why}): `sluicemq topics create` makes their topics."
        )
