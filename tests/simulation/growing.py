"""`sluicemq topics grow` on the model of Kafka, which has no counterpart of kafka-python's admin client."""

import logging

from admin.backup.logs import Logs
from admin.errors import AdminError
from admin.growing import grow
from sluicemq.kafka_io.admin.inspection import Group
from tests.simulation.kafka.broker import broker

log = logging.getLogger(__name__)


class Inspector:
    """As far as growing uses one."""

    def names(self, prefix):
        return [name for name in broker.topics if name.startswith(prefix)]

    def groups(self, names):
        def describe(name):
            group = broker.groups[name]
            offsets = {place: (offset, metadata or "") for place, (offset, metadata) in group.offsets.items()}
            return Group(name, "", [member.client_id for member in group.members.values()], offsets)

        return list(map(describe, names))

    def add_partitions(self, name, count):
        broker.topics[name].grow(count)


def try_to_grow(kafka, topics, partitions):
    """Whether the command accepts."""
    try:
        return grow(Logs(kafka, topics, Inspector()), partitions, log.info, seconds=5.0)
    except AdminError as error:
        log.warning("%s", error)
        return False
