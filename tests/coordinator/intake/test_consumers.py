"""Several consumers share the intake's sources, on mock brokers."""

from contextlib import closing
from random import Random
from unittest.mock import Mock

import pytest

from coordinator.intake import consumers
from coordinator.intake.reader import SourceReader
from coordinator.intake.sources import Source
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration

RECORDS = 60


@pytest.mark.parametrize("seed", range(3))
def test_each_source_is_read_without_a_gap_or_repeat_through_pauses_and_lost_consumers(monkeypatch, seed):
    random = Random(seed)
    losses = [True, False, True]
    monkeypatch.setattr(consumers, "_SOURCES_PER_CONSUMER", 2)
    monkeypatch.setattr(
        consumers, "ConnectionWatch", lambda _: Mock(is_lost=lambda *_: bool(losses) and losses.pop())
    )
    monkeypatch.setattr("coordinator.intake.reader._BATCH", 7)
    sources = [Source(f"inbox{number}", 0, 0) for number in range(7)]
    with closing(MockCluster()) as cluster, closing(SourceReader(cluster.bootstrap)) as reader:
        for source in sources:
            cluster.create(source.topic, 1)
            cluster.write(source.topic, [(b"t", b"payload")] * RECORDS)
        pauses = 0
        while losses or any(source.next_offset < RECORDS for source in sources):
            reader.assign(sources)
            for source, entries in reader.poll(0.05).items():
                assert [entry.offset - source.next_offset for entry in entries] == list(range(len(entries)))
                source.next_offset += len(entries)
            # It is resumed at once, while its consumer's poll may still hold its later records.
            if pauses < 15 and random.random() < 0.3:
                reader.pause(random.choice(sources), 0)
                pauses += 1
    assert pauses > 5


def test_a_fetch_lists_few_sources_until_there_are_many_consumers(monkeypatch):
    clients = []
    monkeypatch.setattr(consumers, "new_consumer", lambda *_, **__: clients.append(Mock()) or clients[-1])
    monkeypatch.setattr(consumers, "ConnectionWatch", lambda _: Mock(is_lost=lambda *_: False))
    monkeypatch.setattr(consumers, "poll_batch", lambda *_: None)
    for count, expected in ((32, [32]), (96, [32] * 3), (1_200, [100] * 12)):
        clients.clear()
        with closing(SourceReader("unused")) as reader:
            reader.assign(Source(f"inbox{number}", 0, 0) for number in range(count))
            reader.poll(0)
        assert [len(client.incremental_assign.call_args.args[0]) for client in clients] == expected
