"""The thread in which a router or a sink reports its state to `tbmq.sys.state`.

Their main threads can block for a minute. Nothing but the status depends on these records, so they are dropped while
Kafka is unavailable, and readers then see an unresponsive component.
"""

import logging
import threading
from collections.abc import Callable, Iterable

from confluent_kafka import KafkaError, KafkaException, Message, Producer

INTERVAL_SECONDS = 5.0

log = logging.getLogger(__name__)


class StateReporter:
    """Writes the keys and values of `records` at once, after each interval, and whenever `changed` is set."""

    def __init__(
        self,
        name: str,
        topic: str,
        producer: Callable[[], Producer],
        records: Callable[[], Iterable[tuple[bytes, bytes]]],
        changed: threading.Event | None = None,
        prepare: Callable[[], None] = lambda: None,
    ) -> None:
        """`prepare` runs in the thread, before the first report."""
        self._prepare = prepare
        self._name = name
        self._topic = topic
        self._producer = producer
        self._records = records
        self._changed = changed or threading.Event()
        self._is_stopping = self._is_failing = False
        self._thread = threading.Thread(target=self._run, name="status-reporter", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self, seconds: float) -> None:
        """If it was started: end the thread, report once more, and wait this long at most for Kafka."""
        if not self._thread.is_alive():
            return
        self._is_stopping = True
        self._changed.set()
        self._thread.join()
        self._report()
        self._producer().flush(seconds)

    def write(self, key: bytes, value: bytes) -> None:
        """Append a record. The first of a series of failures is logged. Any thread may call it."""
        try:
            producer = self._producer()
            producer.poll(0)
            producer.produce(self._topic, value, key, on_delivery=self._delivered)
        except BufferError:
            self._delivered(KafkaError(KafkaError._QUEUE_FULL))
        except KafkaException as error:
            self._delivered(error.args[0])

    def _report(self) -> None:
        for key, value in self._records():
            self.write(key, value)

    def _run(self) -> None:
        self._prepare()
        while True:
            self._changed.clear()
            if self._is_stopping:
                return
            self._report()
            self._changed.wait(INTERVAL_SECONDS)

    def _delivered(self, error: KafkaError | None, _: Message | None = None) -> None:
        if error is not None and not self._is_failing:
            log.warning("Cannot report the status of %s to %s: %s", self._name, self._topic, error.str())
        self._is_failing = error is not None
