"""One partition of the intake: a partition of the inbox, and the uplinks of the edges whose ids hash to it."""

from collections.abc import Callable

from coordinator.intake.hooked import HookedSource
from coordinator.intake.sources import Source, Uplink
from sluicemq.contracts.hooked_record import HookedRecord
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.leases import EdgeRecord, decode_edge
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.kafka_io.groups.role import Takeover


class IntakePartition:
    """The positions: the inbox's is the group's offset, `hooked`'s its metadata, an uplink's in `tbmq.sys.edges`."""

    def __init__(
        self,
        takeover: Takeover,
        topics: KafkaTopics,
        new_uplink: Callable[[str, EdgeRecord], Uplink],
        retain: Callable[[HookedRecord], list[RetainedRecord]],
    ) -> None:
        """Load the state. An unreadable record fails the load, because skipping it would replay a whole uplink."""
        start = takeover.resume_offset(takeover.committed.offset, may_replay=True)
        self.inbox = Source(topics.inbox, takeover.partition, start)
        self.hooked = HookedSource(
            topics.hooked, takeover.partition, takeover.committed.metadata or "", retain
        )
        self.uplinks: dict[str, Uplink] = {}
        self.listing: frozenset[str] = frozenset()
        """The Kafka topics that have been searched for `uplinks`."""
        for record in takeover.latest(topics.edges):
            if (value := record.value()) is not None:
                node = (record.key() or b"").decode()
                self.uplinks[node] = new_uplink(node, decode_edge(value))

    @property
    def next_offset(self) -> int:
        """The first record of the inbox that has not been applied."""
        return self.inbox.next_offset
