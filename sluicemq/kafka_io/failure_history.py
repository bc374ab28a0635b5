"""The failures of a router or a sink. Each process continues from its predecessor's last status report."""

import logging
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress

from confluent_kafka import KafkaException

from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import RouterState, SinkState
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.telemetry.spark_job import MORE_MEMORY

Report = RouterState | SinkState

_UNREPORTED = (
    "its process was killed, or its JVM has exited. If its log or the kernel's shows a lack of memory,"
    f" {MORE_MEMORY}"
)
_READ_SECONDS = 5.0  # the first report waits for it

_log = logging.getLogger(__name__)


class FailureHistory:
    """Any thread may use it."""

    def __init__(self) -> None:
        self.earlier_restarts = 0
        """Restarts of queries and processes before this process, since the last clean stop."""
        self.in_a_row = 0
        """Failures since the job last got past its position."""
        self.last: str | None = None
        self._has_passed = False
        self._lock = threading.Lock()

    def load(self, kafka: Kafka, topic: str, is_predecessor: Callable[[Report], bool]) -> None:
        """Continue from the predecessor's report, if Kafka answers. Call it before this process reports."""
        try:
            end = Offsets(kafka, timeout=_READ_SECONDS).end(topic)
            records = RangeReader(kafka, timeout=_READ_SECONDS).latest(topic, 0, 0, end)
        except KafkaException as error:
            _log.warning(
                "Cannot read %s, so earlier restarts are not counted: %s", topic, error.args[0].str()
            )
            return
        for record in reversed(records):
            with suppress(RecordError):
                report = state_record.decode(record.key(), record.value())
                if isinstance(report, Report) and is_predecessor(report):
                    self.continue_from(report)
                    return

    def continue_from(self, report: Report) -> None:
        """Take over the counts of the previous process."""
        if report.state == "stopped" or not report.version:  # the latter only announces a sink
            return
        has_told = report.state == "failed"
        with self._lock:
            self.earlier_restarts = report.restarts + 1
            self.last = self.last or (report.last_failure if has_told else _UNREPORTED)
            if not self._has_passed:
                self.in_a_row += report.failures_in_a_row
                if not has_told:
                    self.in_a_row += 1
        _log.warning("Restart %d, after this failure: %s", self.earlier_restarts, self.last or "unknown")

    def failed(self, reason: str) -> None:
        """A query has failed."""
        with self._lock:
            self.in_a_row += 1
            self.last = reason

    def passed(self) -> None:
        """The job has got past the records that it may have failed on."""
        with self._lock:
            self.in_a_row = 0
            self._has_passed = True

    def describe_position(self, topic: str, offsets: Mapping[int, int]) -> str | None:
        """Where and why the job keeps failing, given the offsets that it starts from; None unless it does."""
        if self.in_a_row < 2 or not offsets:
            return None
        places = ", ".join(
            f"partition {number} offset {offset}" for number, offset in sorted(offsets.items())
        )
        return f"it has failed {self.in_a_row} times on the records of {topic} from {places}: {self.last}"
