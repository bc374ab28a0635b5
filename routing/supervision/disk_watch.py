"""Samples Kafka's disks for the status and the metrics. A router does it, because a cluster has few of those."""

import logging
import math
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from routing.supervision.disk_forecast import DiskForecast
from routing.supervision.metrics import PREFIX
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import DiskState
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.admin.inspection import Inspector

INTERVAL_SECONDS = 60.0

_DESCRIBED = 100  # partitions; thousands of quiet APPLICATION topics are taken to be kept like `tbmq.msg.all`
_log = logging.getLogger(__name__)


class DiskWatch(Collector):
    """One thread calls `update`, and any may read `state`."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics) -> None:
        self._kafka = kafka
        self._topics = topics
        self._forecasts: dict[tuple[int, str], DiskForecast] = {}
        self.state: DiskState | None = None
        """As of Kafka's last answer."""

    def update(self) -> None:
        """Take a sample. Blocks."""
        try:
            with closing(Inspector(self._kafka, round_trip(self._kafka).request_seconds)) as inspector:
                self.state = min(self._sample(inspector), key=_urgency, default=None)
        except KafkaIOError as error:  # a managed service may refuse, and an outage has its own check
            _log.debug("Cannot describe Kafka's log directories: %s", error)
        except Exception as error:  # no answer of an unusual broker may end the router
            _log.warning("Cannot forecast Kafka's disk: %r", error)

    def collect(self) -> Iterator[Metric]:
        """A gauge has no sample while its value is unknown."""
        disk = self.state
        known = disk if disk and disk.free_bytes is not None else None
        for name, help, value in (
            ("used_bytes", "Size of this cluster's topics on it.", disk.used_bytes if disk else None),
            ("free_bytes", "Its free space.", known.free_bytes if known else None),
            ("size_bytes", "Its size.", known.total_bytes if known else None),
            ("written_bytes_per_second", "Growth before retention.", disk.written_per_s if disk else None),
            ("full_seconds", "Time until it is full; +Inf if never.", _urgency(known)[0] if known else None),
        ):
            yield GaugeMetricFamily(f"{PREFIX}kafka_disk_{name}", f"Kafka's fullest disk. {help}", value)

    def _sample(self, inspector: Inspector) -> Iterator[DiskState]:
        prefix = f"{self._topics.prefix}."
        publishes = self._topics.publishes
        for folder in inspector.log_directories():
            own = replace(
                folder, sizes={at: size for at, size in folder.sizes.items() if at[0].startswith(prefix)}
            )
            if forecast := self._forecasts.get((own.broker, own.path)):
                forecast.add(own, time.monotonic())
            else:
                forecast = self._forecasts[own.broker, own.path] = DiskForecast(own, time.monotonic())
            described = inspector.describe({publishes, *forecast.fastest(_DESCRIBED)})
            settings = {name: topic.effective for name, topic in described.items()}
            state = forecast.state(settings, settings.get(publishes, {}))
            yield state if settings.get(publishes) else replace(state, full_in_s=None)  # no DescribeConfigs


def _urgency(disk: DiskState) -> tuple[float, ...]:
    return tuple(math.inf if amount is None else amount for amount in (disk.full_in_s, disk.free_bytes))
