"""A group member's batch without the member."""

from sluicemq.kafka_io.groups.role import GroupBatch
from sluicemq.kafka_io.transactions import transaction


def batch_on(producer, states, kafka="unused", membership=None):
    """A batch without records, whose transactions use this producer."""

    def commit(offsets, write, _changed):
        with transaction(producer, kafka) as opened:
            write(opened)
            opened.send_offsets(offsets, membership)

    return GroupBatch(states, {}, commit)
