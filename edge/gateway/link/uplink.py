"""Writes an edge's uplink: one ordered log of numbered records."""

import logging
from collections.abc import Sequence
from functools import partial
from itertools import count
from typing import NamedTuple

from edge.gateway.link.lease_doubt import LeaseDoubt
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.envelope import PUBLISH, Envelope
from sluicemq.contracts.link.leases import Committed
from sluicemq.contracts.link.messages import Request
from sluicemq.contracts.link.port import BEST_EFFORT, Done, InboundMessage, Log, Result
from sluicemq.formats.topics import DELAYED_PREFIX
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaError, Message
from sluicemq.kafka_io.appender import Appender

logger = logging.getLogger(__name__)

_DURABLE = Result()
_BACKLOG = 10_000  # pending records above which status reports and trace steps are dropped


class UplinkRecord(NamedTuple):
    """A record on its way to the producer."""

    envelope: Envelope
    key: bytes
    value: bytes | None
    headers: Sequence[tuple[str, bytes]]
    done: Done | None


class UplinkWriter:
    """Reports each record's result: from Kafka's acknowledgement, or from the coordinator's commit."""

    def __init__(
        self, topic: str, incarnation: str, appender: Appender, doubt: LeaseDoubt | None = None
    ) -> None:
        self._doubt = doubt
        self._topic = topic
        self._incarnation = incarnation
        self._appender = appender
        self._sequence = count(1)
        self._uncommitted: dict[int, Done] = {}
        self._last_waiting: dict[str, InboundMessage] = {}
        """By connection, the newest publish whose acknowledgement waits for the coordinator."""

    def publish(self, message: InboundMessage) -> None:
        """Most messages are settled by this one append (I1).

        Retained messages (I9), a persistent session's QoS 2 (I5) and delayed messages, which a quota may reject, wait
        for the coordinator. So do those acknowledged after them, or a fence would let them overtake (I3).
        """
        waits = bool(message.retain or message.exchange or message.topic.startswith(DELAYED_PREFIX))
        settle: Done = message.settle
        if message.qos and (waits or message.connection_id in self._last_waiting):
            self._last_waiting[message.connection_id] = message
            waits = True
            settle = partial(self._settle_waiting, message)
        envelope = Envelope(
            PUBLISH,
            self._incarnation,
            next(self._sequence),
            0,
            message.connection_id if waits or not message.qos else "",  # what a fence may stop
            waits,
            message.exchange,
        )
        self._send(UplinkRecord(envelope, message.topic.encode(), message.payload, message.headers, settle))

    def append(
        self,
        log: Log,
        key: bytes,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes]],
        done: Done | None,
        connection_id: str,
    ) -> None:
        """Write a record for one of the coordinator's logs to the uplink."""
        if log in BEST_EFFORT and self._appender.pending > _BACKLOG:
            return
        waits = done is not None and log not in BEST_EFFORT
        envelope = Envelope(log.value, self._incarnation, next(self._sequence), 0, connection_id, waits)
        self._send(UplinkRecord(envelope, key, value, headers, done if waits else None))

    def request(self, request: Request, epoch: int) -> int:
        """Write a request for the coordinator of this epoch; returns its sequence number."""
        envelope = Envelope(type(request).__name__, self._incarnation, next(self._sequence), epoch)
        self._send(UplinkRecord(envelope, b"", messages.encode(request), (), None))
        return envelope.sequence

    def committed(self, event: Committed) -> None:
        """Pass on the coordinator's results."""
        for sequence, result in event.results.items():
            if (done := self._uncommitted.pop(sequence, None)) is not None:
                done(result)

    def _settle_waiting(self, message: InboundMessage, result: Result) -> None:
        if self._last_waiting.get(message.connection_id) is message:
            del self._last_waiting[message.connection_id]
        message.settle(result)

    def _send(self, record: UplinkRecord) -> None:
        envelope, key, value, headers, done = record
        if envelope.wants_result and done is not None:
            self._uncommitted[envelope.sequence] = done
            done = None
        reported = partial(self._reported, envelope.sequence, done)
        self._appender.enqueue(self._topic, value, key, [envelope.header(), *headers], reported, 0)

    def _reported(self, sequence: int, done: Done | None, error: KafkaError | None, _: Message) -> None:
        """Raising here stops the appender, and with it the edge (I16)."""
        if error is not None and error.code() != KafkaError.MSG_SIZE_TOO_LARGE:
            # Later records depend on the lost one, and Kafka would reject them for the same reason.
            raise KafkaIOError(
                f"Kafka rejects records for {self._topic}: {error.str()}. "
                "Check that the topic exists, the edge's ACLs, and the coordinators' clocks."
            )
        if error is not None:
            logger.warning("A record is too large for %s", self._topic)
            done = self._uncommitted.pop(sequence, done)
        doubt = self._doubt
        is_in_doubt = doubt is not None and doubt.note_write()
        if done is None:
            return
        if error is not None:
            done(Result(error.str()))
        elif doubt is not None and is_in_doubt:
            doubt.hold(done)
        else:
            done(_DURABLE)
