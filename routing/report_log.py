"""Carries reports from the tasks to the driver: of dropped messages, and of failing hooks.

They travel through Kafka, because a real-time task tells the driver nothing before it ends. The query's own sink
writes them, so a query may name the topic only after `prepare` has found it usable.
"""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.preflight import denied_topics
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.topics import TopicRejectedError, create_topics

_POLL = 1.0  # seconds
_PREPARE = 5.0  # seconds for each request; the query's start waits for them
_LAST_READ = 5.0  # seconds; the router's exit waits for it

_log = logging.getLogger(__name__)


class ReportLog:
    """One Kafka topic of reports, read with the process's shared clients."""

    def __init__(self, kafka: Kafka, topic: KafkaTopic) -> None:
        self._kafka = kafka
        self._topic = topic
        self._position: int | None = None
        self.error: str | None = None
        """Why the latest query cannot report."""

    def prepare(self) -> str | None:
        """The topic that the next query reports to. None if it is unusable: the query then runs without reports."""
        name = self._topic.name
        try:
            create_topics(self._kafka, [self._topic], seconds=_PREPARE)
            if denied := denied_topics(self._kafka, read=[name], write=[name]):
                raise TopicRejectedError(f"grant this user {' and '.join(denied)}")
            if self._position is None:
                self._position = Offsets(self._kafka, timeout=_PREPARE).end(name)
        except (KafkaIOError, KafkaException) as error:
            self.error = f"cannot report to {name}: {error}"
            _log.warning("The router %s", self.error)
            return None
        self.error = None
        return name

    @contextmanager
    def following(
        self,
        take: Callable[[bytes | None], None],
        is_routing: Callable[[], bool],
        polled: Callable[[], None] = lambda: None,
    ) -> Iterator[None]:
        """Read new reports during the block, in a thread.

        Args:
            take: Gets each value, and may raise `RecordError`.
            is_routing: Reports are skipped while this is false, as on a standby.
            polled: Called after each read.
        """
        stopping = threading.Event()

        def follow() -> None:
            while not stopping.wait(_POLL):
                self._read(take, is_routing(), stopping.is_set)
                polled()

        thread = threading.Thread(target=follow, name=self._topic.name, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()
            deadline = time.monotonic() + _LAST_READ
            self._read(take, is_routing(), lambda: time.monotonic() > deadline)

    def _read(
        self, take: Callable[[bytes | None], None], is_routing: bool, is_cancelled: Callable[[], bool]
    ) -> None:
        if self._position is None:
            return
        topic = self._topic.name
        with suppress(KafkaIOError, KafkaException):  # the next poll continues
            end = Offsets(self._kafka, is_cancelled=is_cancelled).end(topic)
            start = self._position if self._position <= end else 0  # the topic was recreated
            reader = RangeReader(self._kafka, is_cancelled=is_cancelled)
            for record in reader.records(topic, 0, start if is_routing else end, end):
                with suppress(RecordError):
                    take(record.value())
            self._position = end
