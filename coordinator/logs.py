"""Maps the logs that edges contribute to onto Kafka topics, and appends to them from the event loop."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from sluicemq.contracts import subscription_record
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.link.port import BEST_EFFORT, Done, Log, Result, call_each
from sluicemq.contracts.ordering import BY_RECORD_KEY
from sluicemq.kafka_io import KafkaError, KafkaException, Message
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.recipient_lists import NO_LISTS, Acknowledgement, RecipientLists
from sluicemq.kafka_io.records import position_of

logger = logging.getLogger(__name__)


class Logs:
    """The destinations of `Link.append`."""

    def __init__(
        self,
        topics: KafkaTopics,
        subscription_partitions: int,
        appender: Appender,
        lists: RecipientLists = NO_LISTS,
    ) -> None:
        self._lists = lists
        self._acknowledgements: list[tuple[Acknowledgement, Done | None]] = []
        self._subscription_partitions = subscription_partitions
        self._appender = appender
        self._topics = {
            Log.SESSION_EVENTS: topics.session_requests,
            Log.ANNOUNCEMENTS: topics.session_requests,
            Log.SUBSCRIPTIONS: topics.subscriptions,
            Log.ACKNOWLEDGEMENTS: topics.persisted,
            Log.DISCARDS: topics.persisted,
            Log.COMMAND_ANSWERS: topics.command_answers,
            Log.STATES: topics.states,
            Log.HISTORY: topics.historical,
            Log.TRACE_STEPS: topics.trace_steps,
        }

    def destination(self, log: Log, key: bytes) -> tuple[str, int]:
        """A record's topic and partition. Any thread may call it."""
        if log is not Log.SUBSCRIPTIONS:
            return self._topics[log], BY_RECORD_KEY
        _, filter = subscription_record.decode_key(key)
        return self._topics[log], subscription_partition(filter, self._subscription_partitions)

    def append(
        self,
        log: Log,
        key: bytes,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes]] = (),
        done: Done | None = None,
    ) -> None:
        """See `Link.append`. A rejection is logged."""
        if log is Log.ACKNOWLEDGEMENTS:
            if not self._acknowledgements:
                asyncio.get_running_loop().call_soon(self._append_acknowledgements)
            self._acknowledgements.append((Acknowledgement(key, value or b"", headers), done))
            return
        topic, partition = self.destination(log, key)
        if log in BEST_EFFORT:
            with suppress(BufferError, KafkaException):
                self._appender.append(topic, value, key, list(headers), partial(report, None), partition)
        else:
            self._appender.enqueue(topic, value, key, list(headers), partial(report, done), partition)

    def _append_acknowledgements(self) -> None:
        waiting = self._acknowledgements
        self._acknowledgements = []
        topic = self._topics[Log.ACKNOWLEDGEMENTS]
        for (key, value, headers), indexes in self._lists.merge([record for record, _ in waiting]):
            done = partial(call_each, [waiting[index][1] for index in indexes])
            self._appender.enqueue(topic, value, key, list(headers), partial(report, done), BY_RECORD_KEY)


def report(done: Done | None, error: KafkaError | None, message: Message) -> None:
    """Turn a delivery report into a `Result`."""
    if error is not None:
        logger.warning("Kafka rejected a record for %s: %s", message.topic(), error.str())
    if done is None:
        return
    if error is not None:
        done(Result(error.str()))
    else:
        done(result_of(message))


def result_of(written: Message) -> Result:
    """Where a record is. A retry that Kafka recognized as a duplicate has no offset."""
    return Result() if written.offset() is None else Result(None, *position_of(written))
