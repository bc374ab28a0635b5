"""This gateway's part in delayed messages, put together: what the gateway calls."""

from __future__ import annotations

from collections.abc import Callable

from contracts.ordering import TopicPartitioner
from coordinator.delayed.delaying import Delaying
from coordinator.delayed.quota import Quota, quota_reader
from coordinator.delayed.scheduler import Scheduler, SchedulerSetting
from coordinator.subscriptions.route_headers import RouteHeaders


class DelayedMessages:
    """Takes them in, counts them if their number is limited, and publishes its share of them."""

    def __init__(
        self,
        setting: SchedulerSetting,
        partitions: int,
        most: int,
        headers: Callable[[Callable[[], bool]], RouteHeaders],
    ) -> None:
        """Prepare to begin.

        Args:
            setting: Where they are.
            partitions: Of `tbmq.msg.delayed`.
            most: How many may wait in the cluster; 0 for any number.
            headers: Makes what finds in-band routes, given what asks whether to stop.
        """
        kafka, topic = setting.kafka, setting.topics.delayed
        self.quota = Quota(most) if most else None
        """What waits in the cluster, where that is limited."""
        self._reader = None if self.quota is None else quota_reader(kafka, topic, partitions, self.quota)
        partitioner = TopicPartitioner(setting.partitioner.rules, partitions)
        self.delaying = Delaying(topic, partitioner, setting.counters, self.quota)
        """Where publishes go that are to wait."""
        self.timekeeper = Scheduler(setting, headers)

    def start(self) -> None:
        """Begin to count. Publishing begins with `timekeeper.start`."""
        if self._reader:
            self._reader.start()

    def stop(self) -> None:
        """Publish no more: others take over at once. It blocks."""
        self.timekeeper.stop()
        if self._reader:
            self._reader.stop()
