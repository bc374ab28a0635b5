"""Counts all Kafka records, and the requests that the nodes and the sink make of Kafka and the store."""

from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass, field
from unittest.mock import patch

from tests.simulation import store
from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Connection
from tests.simulation.machine.scheduler import scheduler

_UNCOUNTED_PROCESSES = ("test", "router")


@dataclass
class Work:
    records: Counter = field(default_factory=Counter)
    """By Kafka topic, whoever wrote them. Transaction markers are not records."""
    kafka_requests: int = 0
    store_calls: int = 0


def _records():
    return Counter(
        {
            name: sum(not entry.is_marker for partition in topic.partitions for entry in partition.journal)
            for name, topic in broker.topics.items()
        }
    )


def _counted(kind, name, calls):
    method = getattr(kind, name)

    def count_and_call(*arguments, **options):
        if scheduler.process.name not in _UNCOUNTED_PROCESSES:
            calls[name] += 1
        return method(*arguments, **options)

    return patch.object(kind, name, count_and_call)


@contextmanager
def counting():
    """Yields the `Work`, which is complete after the block."""
    work, records_before, calls = Work(), _records(), Counter()
    with _counted(Connection, "send", calls), _counted(store.Server, "cross", calls):
        yield work
    work.records = _records() - records_before
    work.kafka_requests = calls["send"]
    work.store_calls = calls["cross"] // 2  # the request and its answer
