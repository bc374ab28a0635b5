"""The barrier of I2 for a thread: after `catch_up`, every acknowledged subscription change is known."""

from collections.abc import Callable

from coordinator.subscriptions.groups import ShareGroups
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.barrier import BlockingBarrier
from sluicemq.kafka_io.tail import LogTail


class SubscriptionView(BlockingBarrier):
    """The groups as of the subscription log's end."""

    def __init__(
        self,
        kafka: Kafka,
        topic: str,
        partitions: int,
        tail: LogTail,
        groups: ShareGroups,
        is_stopping: Callable[[], bool],
    ) -> None:
        super().__init__(kafka, topic, partitions, tail, is_stopping)
        self.groups = groups
