"""Ranges of the persisted log, for many clients at once, against what each would read alone."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from coordinator.forwarding.ranges import OffsetRangeReader
from sluicemq.contracts import persisted_record, probe_record
from sluicemq.contracts.persisted_log import PartitionFold, Position
from sluicemq.contracts.persisted_record import EventKind, Message
from sluicemq.kafka_io.clients import new_producer
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.nodes import Cluster

pytestmark = pytest.mark.integration

TIMEOUT = 120.0
RECORDS: list[tuple[str, int | EventKind]] = [
    ("a", 0), ("b", 0), ("a", 1), ("b", 2), ("a", EventKind.ACKED), ("b", 2), ("a", 1), ("c", 2), ("b", 3),
    ("c", EventKind.CLEARED), ("a", 3), ("a", 4),
]  # fmt: skip
"""(client id, source offset or event): 5 and 6 are duplicates, 7 is not."""


@pytest.fixture
def reader(cluster: Cluster) -> Iterator[OffsetRangeReader]:
    producer = new_producer(cluster.kafka)
    for client_id, what in RECORDS:
        if isinstance(what, EventKind):
            value, headers = persisted_record.encode_event(what, [0])
        else:
            value, headers = b"%d" % what, message_headers((0, what))
        producer.produce(cluster.topics.persisted, value, client_id.encode(), 0, headers=list(headers))
    assert not producer.flush(TIMEOUT)
    reader = OffsetRangeReader(cluster.kafka, cluster.topics.persisted)
    yield reader
    reader.stop()


def position(next_offset: int) -> Position:
    """The position of a store that has everything below an offset."""
    fold = PartitionFold(None)
    for offset, (client_id, what) in enumerate(RECORDS[:next_offset]):
        if isinstance(what, int):
            fold.take(Message(offset, client_id, 0, what, "a", "a", b"", ()))
    return fold.batch().position


def read(reader: OffsetRangeReader, starts: dict[str, Position | None], end: int) -> dict[str, list[int]]:
    found = {name: [] for name in starts}
    backlogs = {
        name: SimpleNamespace(
            position=start, begin=start.next_offset if start else 0, take=found[name].append
        )
        for name, start in starts.items()
    }
    reader.thread.submit(reader.complete, 0, backlogs, end).result(TIMEOUT)
    return {name: [record.offset for record in records] for name, records in found.items()}


def test_each_client_gets_its_records_without_duplicates(reader: OffsetRangeReader) -> None:
    whole = read(reader, {"a": None, "b": None, "c": None, "nobody": None}, len(RECORDS))
    assert whole == {"a": [0, 2, 4, 10, 11], "b": [1, 3, 8], "c": [7, 9], "nobody": []}


@pytest.mark.parametrize("end", [6, len(RECORDS)])
def test_clients_whose_positions_differ_read_what_they_would_alone(
    reader: OffsetRangeReader, end: int
) -> None:
    starts: dict[str, Position | None] = {"a": position(1), "b": position(4), "c": None}
    assert read(reader, starts, end) == {
        client_id: read(reader, {client_id: start}, end)[client_id] for client_id, start in starts.items()
    }


def test_an_empty_range_has_no_records(reader: OffsetRangeReader) -> None:
    assert read(reader, {"a": position(7)}, 7) == {"a": []}
    assert read(reader, {}, 7) == {}


def test_probe_records_go_to_no_client(cluster: Cluster, reader: OffsetRangeReader) -> None:
    producer = new_producer(cluster.kafka)
    for filter in (probe_record.PROBE_KEY, "a"):
        headers = list(message_headers((0, 90), filter=filter))
        producer.produce(cluster.topics.persisted, b"", b"a", 0, headers=headers)
    assert not producer.flush(TIMEOUT)
    assert read(reader, {"a": position(12)}, 14) == {"a": [13]}
