"""The gateway's events for the owners, and their answers: Kafka on one side, calls in the event loop on the other."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from typing import Protocol

from contracts import session_event
from contracts.errors import RecordError
from contracts.kafka_topics import KafkaTopics
from contracts.session_event import ChangeWanted, DisconnectWanted, Granted, Refused, SessionEvent
from kafkaio import OFFSET_BEGINNING, Kafka, KafkaError, Message, TopicPartition
from kafkaio.appender import Appender, Durable
from kafkaio.batches import Batch
from kafkaio.batching import Batcher
from kafkaio.offsets import from_end
from kafkaio.reader import LogReader
from telemetry.counters import Counters

_GATHER = (
    0.005  # seconds between appends: in a storm of connects, Kafka takes many events at the cost of one …
)
_LONGEST = 0.02  # … and the more there were the last time, the longer the next ones gather, up to this
_READ_BYTES = 64 << 10  # of answers per loop iteration; the grant of a large session has megabytes

log = logging.getLogger(__name__)


class Answered(Protocol):
    """Who the answers are for."""

    def granted(self, answer: Granted) -> None:
        """A connection is let in."""

    def refused(self, answer: Refused) -> None:
        """A connection is turned away."""

    def change_wanted(self, wanted: ChangeWanted) -> None:
        """Subscriptions of a connection are to be changed."""

    def disconnect_wanted(self, wanted: DisconnectWanted) -> None:
        """A connection has to go."""


class Requests:
    """Events of one client are appended in the order of the calls."""

    def __init__(
        self, kafka: Kafka, topics: KafkaTopics, node: str, appender: Appender, counters: Counters,
        traced: Callable[[Message], None],
    ) -> None:  # fmt: skip
        """Prepare.

        Args:
            kafka: Bootstrap servers.
            topics: The names of the Kafka topics.
            node: This gateway.
            appender: Writes the events.
            counters: The gateway's.
            traced: Takes records of the traces' Kafka topic, which no reader of its own is worth.
        """
        self._traces, self._traced = topics.traces, traced
        self._topic = topics.session_requests
        self._disconnects = topics.disconnects(node)
        self._appender = appender
        self._counters = counters
        self._waiting: Batcher[tuple[str, SessionEvent, Durable]] = Batcher(
            self._send_waiting, _GATHER, _LONGEST
        )
        self._answered: Answered | None = None
        self._unread: deque[Message] = deque()
        # What was said to an earlier life of this node is of no use: its connections are gone.
        self._starts = [
            from_end(kafka, topic) for topic in (topics.session_responses(node), self._disconnects)
        ]
        self._starts.append(TopicPartition(topics.traces, 0, OFFSET_BEGINNING))  # traces survive a restart
        self._reader = LogReader(kafka, "session-answers", self._take, loop=asyncio.get_running_loop())

    def start(self, answered: Answered) -> None:
        """Begin to read answers."""
        self._answered = answered
        self._reader.start(self._starts)

    def stop(self) -> None:
        """Send what waits, and read no more."""
        self._send_waiting()
        self._reader.stop()
        self._unread.clear()

    def send(self, client_id: str, event: SessionEvent, durable: Durable | None = None) -> None:
        """Append an event to its client's log; `durable` is called once Kafka has it, or with its refusal."""
        self._waiting.add((client_id, event, durable or _unheard))

    def _send_waiting(self) -> None:
        self._waiting.begin_round()
        waiting = self._waiting.items
        while waiting:
            client_id, event, durable = waiting.popleft()
            value, headers = session_event.encode(event), session_event.headers_of(event)
            self._appender.enqueue(self._topic, value, client_id.encode(), headers, durable)

    def _take(self, batch: Batch) -> None:
        is_idle = not self._unread
        self._unread.extend(batch.records)
        if is_idle:
            self._read()

    def _read(self) -> None:
        size = 0
        while self._unread:
            if size >= _READ_BYTES:
                asyncio.get_running_loop().call_soon(self._read)
                return
            message = self._unread.popleft()
            size += len(message.value() or b"")
            try:
                self._dispatch(message)
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning("record %s of %s is skipped: %s", message.offset(), message.topic(), error)
            except Exception:
                # A grant also handles the packets sent after CONNECT; one client must not end the reader (I10).
                log.exception("Handling record %s of %s failed", message.offset(), message.topic())

    def _dispatch(self, message: Message) -> None:
        assert self._answered is not None  # noqa: S101 - `start` comes first
        topic = message.topic()
        if topic == self._traces:
            self._traced(message)
        elif topic == self._disconnects:
            self._answered.disconnect_wanted(session_event.decode_disconnect(message.value()))
        elif isinstance(answer := session_event.decode_answer(message.value()), Granted):
            self._answered.granted(answer)
        elif isinstance(answer, Refused):
            self._answered.refused(answer)
        else:
            self._answered.change_wanted(answer)


def _unheard(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        log.warning("a session's event was not written: %s", error)
