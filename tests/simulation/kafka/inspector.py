"""Stands in for the product's `Inspector`, because the model has no counterpart of kafka-python's admin client."""

from sluicemq.kafka_io.admin.inspection import Group
from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Client


class Inspector(Client):
    """As far as growing and backups use one. Each call is a request."""

    def __init__(self):
        super().__init__({})

    def names(self, prefix):
        return self._ask(lambda: [name for name in broker.topics if name.startswith(prefix)])

    def groups(self, names):
        return self._ask(lambda: list(map(_describe_group, names)))

    def describe(self, _names):
        """It would tell a topic's own retention, which no seed sets."""
        return {}

    def add_partitions(self, name, count):
        self._ask(lambda: broker.topics[name].grow(count))

    def _ask(self, act):
        return self._call(lambda answer: answer(act()), timeout=None)


def _describe_group(name):
    group = broker.groups[name]
    offsets = {place: (offset, metadata or "") for place, (offset, metadata) in group.offsets.items()}
    return Group(name, "", [member.client_id for member in group.members.values()], offsets)
