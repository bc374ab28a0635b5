"""Enables a message trace on all gateways through Kafka, and reads its steps."""

import time
import uuid
from collections.abc import Iterator
from typing import Any

from admin.clients.outcomes import recorded
from admin.errors import KafkaUnavailableError
from sluicemq.contracts import trace_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.trace_record import TraceSwitch
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Kafka, KafkaError, KafkaException, TopicPartition
from sluicemq.kafka_io.batches import follow
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.writing import Writer

_TIMEOUT_SECONDS = 15.0


class Trace:
    """One trace. It reads the steps written after its construction."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, client_id: str | None, filter: str | None) -> None:
        """Prepare the trace; `begin` enables it.

        Raises:
            KafkaUnavailableError: Kafka is unreachable, or the trace topics are missing.
        """
        self.id = uuid.uuid4().hex[:12]
        self._kafka = kafka
        self._topics = topics
        self._client_id = client_id
        self._filter = filter
        self._until = 0.0
        try:
            offsets = Offsets(kafka, timeout=_TIMEOUT_SECONDS)
            end = offsets.ends(topics.trace_steps)[0]
        except KafkaException as error:
            raise self._failed(error) from None
        self._records = follow(kafka, TopicPartition(topics.trace_steps, 0, end))

    def begin(self, seconds: float) -> None:
        """Enable the trace for `seconds`.

        Raises:
            KafkaUnavailableError: The write to Kafka failed.
        """
        self._until = time.time() + seconds
        with recorded(
            f"Started the trace {self.id}", client_id=self._client_id, filter=self._filter, seconds=seconds
        ):
            self._switch(round(self._until * 1_000))

    def steps(self) -> Iterator[dict[str, Any] | None]:
        """Yield steps until the trace expires, and None for each empty poll."""
        while time.time() < self._until:
            message = next(self._records)
            if message is None:
                yield None
                continue
            try:
                step = trace_record.decode_step(message.value())
            except RecordError:
                continue  # not a trace step
            if self.id in step["traces"]:
                yield step

    def disable(self) -> None:
        """Make the trace expire now, on the gateways and in `steps`. Any thread may call it.

        Raises:
            KafkaUnavailableError: The write to Kafka failed; the trace then runs until it expires.
        """
        if self._until:
            self._switch(0)
            self._until = 0.0

    def end(self) -> None:
        """`disable` the trace, and close the consumer even if that fails."""
        try:
            self.disable()
        finally:
            self._records.close()

    def _switch(self, until_ms: int) -> None:
        key, value = trace_record.encode_switch(TraceSwitch(self.id, self._client_id, self._filter, until_ms))
        try:
            Writer(self._kafka).write(self._topics.traces, key, value)
        except KafkaException as error:
            raise self._failed(error) from None

    def _failed(self, error: KafkaException) -> KafkaUnavailableError:
        if error.args[0].code() == KafkaError._MSG_TIMED_OUT:
            return KafkaUnavailableError(
                f"Kafka at {self._kafka} does not answer: check that it is running and reachable."
            )
        reason = error.args[0].str()
        return KafkaUnavailableError(
            f"Cannot use the trace topics at {self._kafka} ({reason}): check --topic-prefix, and"
            " run `sluicemq topics create` if they are missing."
        )
