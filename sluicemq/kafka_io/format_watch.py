"""Tells a running component when its cluster begins to write a newer format (`sluicemq.contracts.record_format`)."""

import logging
import threading

from sluicemq.contracts.cluster_settings import RecordedSettings
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.record_format import NEWEST_FORMAT, Sharing, format_in, sharing_in
from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_io.settings_log import SettingsLog

log = logging.getLogger(__name__)

_INTERVAL = 10.0  # seconds; only a cluster in the middle of an upgrade is asked more than once


class FormatWatch:
    """Format 1 is always safe to write, so nothing waits for the answer."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, known: RecordedSettings | None = None) -> None:
        known = known or RecordedSettings()
        self.number = format_in(known)
        """The format that the cluster is known to write. Any thread may read it."""
        self._sharing = sharing_in(known)
        self._log = SettingsLog(kafka, topics)
        self._stopping = threading.Event()

    def sharing(self) -> Sharing | None:
        """None until format 2 is known to be allowed. Any thread may call it."""
        return self._sharing

    def start(self) -> None:
        """Ask in a thread, now and then again, until the cluster writes the newest format."""
        if self.number < NEWEST_FORMAT:
            threading.Thread(target=self._run, name="format-watch", daemon=True).start()

    def stop(self) -> None:
        """Ask no more."""
        self._stopping.set()

    def _run(self) -> None:
        has_warned = False
        while True:
            try:
                settings = self._log.read().settings
                self._sharing = sharing_in(settings)
                self.number = format_in(settings)
            except KafkaAccessError as error:
                if not has_warned and self._sharing is None:
                    log.warning("Broadcasts are copied for each device. %s", error)
                has_warned = True
            except KafkaNotReadyError as error:
                log.debug("%s", error)  # the health checks report an outage
            if self.number == NEWEST_FORMAT or self._stopping.wait(_INTERVAL):
                return
