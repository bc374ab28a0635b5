"""One query for offsets, which tells a frozen leader from a slow one (I17).

An unanswered request stays in flight. Meanwhile the query looks up the leaders, and asks again only if they have
changed: a frozen broker is silent while the others name its successor.
"""

import itertools
import time
from collections.abc import Callable, Collection
from concurrent.futures import Future
from typing import Any

from confluent_kafka import KafkaError, KafkaException

from sluicemq.kafka_config.timeouts import Backoff
from sluicemq.kafka_io.query_client import Answers, Partition, Topics
from sluicemq.kafka_io.shared_clients import DENIED, SharedClients

_SUSPECT = 1.0  # seconds without an answer before the leaders are looked up
_NO_RECORD = -1  # the answer for a timestamp after the last record; lower offsets mean no answer


class OffsetQuery:
    """It never blocks. Call `advance` after each `wake`, which any thread may call, and several times a second."""

    def __init__(
        self,
        clients: SharedClients,
        partitions: Collection[Partition],
        timestamp: int,
        *,
        committed: bool,
        wake: Callable[[], None],
    ) -> None:
        """Send the request, if the leaders are known."""
        self.began_at = time.monotonic()
        self.error = KafkaError(KafkaError._TIMED_OUT, "Kafka does not answer")
        """Why there is no answer yet."""
        self._clients = clients
        self._wake = wake
        self._partitions = sorted(set(partitions))
        self._timestamp = timestamp
        self.topics = sorted({topic for topic, _ in partitions})
        self._committed = committed
        self._backoff = Backoff(longest=_SUSPECT)
        self._lookup: Future[Topics] | None = None
        self._answers: Answers | None = {}
        """None while no request is in flight."""
        if partitions:
            self._send()

    @property
    def age(self) -> float:
        """Seconds since the query began."""
        return time.monotonic() - self.began_at

    @property
    def is_denied(self) -> bool:
        """Whether only an operator can make it succeed."""
        return self.error.code() in DENIED

    def advance(self) -> dict[Partition, int] | None:
        """The offsets once all are known; -1 where no record has the timestamp."""
        if self._answers is not None and all(answer.done() for answer in self._answers.values()):
            answers = self._answers
            self._answers = None
            try:
                return {
                    (partition.topic, partition.partition): self._offset(answer)
                    for partition, answer in answers.items()
                }
            except KafkaException as error:
                self._failed(error.args[0])
        if self._lookup is not None and self._lookup.done():
            lookup = self._lookup
            self._lookup = None
            self._follow(lookup)
        if self._lookup is None and time.monotonic() >= self._look_up_at:
            self._lookup = self._clients.look_up(self.topics[0] if len(self.topics) == 1 else None)
            self._lookup.add_done_callback(lambda _: self._wake())
        return None

    def _send(self) -> None:
        clients = self._clients
        sent_at = time.monotonic()
        client = clients.queries
        self._leaders = client.leaders(self._partitions)
        self._answers = client.list_offsets(self._partitions, self._timestamp, committed=self._committed)
        if self._answers is None:
            self._look_up_at = sent_at
            self._wake()
            return
        self._look_up_at = sent_at + clients.round_trip.limit(_SUSPECT)
        count = len(self._answers)
        done = itertools.count(1)
        observe = clients.round_trip.observe
        wake = self._wake

        def answered(answer: Future[Any]) -> None:
            if next(done) == count:
                if answer.exception() is None and answer.result().offset >= 0:
                    observe(time.monotonic() - sent_at)
                wake()

        for answer in self._answers.values():
            answer.add_done_callback(answered)

    def _offset(self, answer: Future[Any]) -> int:
        offset: int = answer.result().offset
        if offset < (0 if self._timestamp < 0 else _NO_RECORD):
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "a partition's leader does not answer"))
        return offset

    def _follow(self, lookup: Future[Topics]) -> None:
        try:
            found = lookup.result()
        except KafkaException as error:
            self._failed(error.args[0])
            return
        errors = (found[topic].error for topic in self.topics if topic in found)
        if (first := next(filter(None, errors), None)) is not None:
            self._failed(first)
        elif (leaders := self._clients.queries.leaders(self._partitions)) is None:
            is_missing = any(topic not in found for topic in self.topics)
            self._failed(
                KafkaError(
                    KafkaError.UNKNOWN_TOPIC_OR_PART if is_missing else KafkaError.LEADER_NOT_AVAILABLE
                )
            )
        elif self._answers is None or leaders != self._leaders:
            self._send()
        else:
            self._look_up_at = time.monotonic() + self._clients.round_trip.limit(_SUSPECT)

    def _failed(self, error: KafkaError) -> None:
        self.error = error
        self._look_up_at = time.monotonic() + self._backoff.pause()
