"""Folding a partition without Spark: chunking, retried batches and concurrent writers."""

from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import ClassVar

import pytest

from sinks.outcomes import Outcome, WriteFailure, decode_outcome
from sinks.persisted import folding
from sinks.persisted.folding import FoldTask, fold_partitions
from sinks.persisted.store import StoreSettings
from sluicemq.contracts.persisted_log import PartitionBatch, PartitionFold
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.stores import Store, StoreUnavailableError
from sluicemq.telemetry.drop_ranking import DropRanking
from tests.sinks.persisted.rows import PARTITION, Row, arrow, event, listed, message, row
from tests.sinks.running import close_cached_store


@pytest.fixture
def settings(tmp_path: Path) -> Iterator[StoreSettings]:
    settings = StoreSettings(f"sqlite:///{tmp_path / 'store.db'}")
    yield settings
    close_cached_store(settings)


@pytest.fixture
def store(settings: StoreSettings) -> Iterator[Store]:
    with closing(settings.open()) as store:
        yield store


def fold(settings: StoreSettings, rows: list[Row], known: int | None = None, cut: int = 1000) -> Outcome:
    [outcome] = fold_partitions(arrow(rows, cut), FoldTask(settings, {PARTITION: known}))
    [answer] = outcome.to_pylist()
    return decode_outcome(answer)


def held(store: Store, client: str = "c") -> list[int]:
    return [message.offset for message in store.backlog(PARTITION, client).messages]


def test_partitions_are_folded_independently(settings: StoreSettings, store: Store) -> None:
    rows = [{**message(offset), "partition": partition} for partition in (0, 1, 4) for offset in range(5)]
    for cut in (2, 1000):
        answers = list(fold_partitions(arrow(rows, cut), FoldTask(settings, {1: 9} if cut == 2 else {})))
        outcomes = [decode_outcome(row) for answer in answers for row in answer.to_pylist()]
        lost = WriteFailure.POSITION_LOST if cut == 2 else None
        assert [(outcome.partition, outcome.trouble) for outcome in outcomes] == [
            (0, None),
            (1, lost),
            (4, None),
        ]
    assert [len(store.backlog(partition, "c").messages) for partition in (0, 1, 4)] == [5, 5, 5]


def test_empty_input_gives_no_outcome(settings: StoreSettings) -> None:
    assert list(fold_partitions(arrow([], 1), FoldTask(settings, {}))) == []


@pytest.mark.parametrize("known", [2, 5])
def test_a_lost_store_position_is_reported(settings: StoreSettings, store: Store, known: int) -> None:
    if known == 5:
        fold(settings, [message(0), message(1)])
    outcome = fold(settings, [message(known)], known=known)
    assert outcome.trouble is WriteFailure.POSITION_LOST
    assert held(store) == ([0, 1] if known == 5 else [])


def test_a_concurrent_writer_is_detected(
    settings: StoreSettings, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Overtaken:
        """A store in which another writer commits first."""

        operations = 0
        lost: ClassVar = Counter()
        drops = DropRanking()
        partition_position = store.partition_position

        def write(self, partition: int, batch: PartitionBatch) -> int:
            other = PartitionFold(None)
            other.skip_to(1)
            store.write(partition, other.batch())
            return store.write(partition, batch)

    monkeypatch.setattr(folding, "_opened", lambda _settings: Overtaken())
    outcome = fold(settings, [message(0), message(1)], cut=1)
    assert (outcome.trouble, outcome.next_offset, held(store)) == (WriteFailure.STALE, None, [])
    monkeypatch.undo()
    assert fold(settings, [message(0), message(1)]).next_offset == 2
    assert held(store) == [1]


def test_an_unavailable_store_is_reported(settings: StoreSettings, monkeypatch: pytest.MonkeyPatch) -> None:
    def away(_settings: StoreSettings) -> Store:
        raise StoreUnavailableError("redis://here", "gone")

    monkeypatch.setattr(folding, "_opened", away)
    rows = arrow([message(7), message(8)], 1)
    [answer] = fold_partitions(rows, FoldTask(settings, {PARTITION: 7}))
    outcome = decode_outcome(answer.to_pylist()[0])
    assert (outcome.trouble, outcome.next_offset) == (WriteFailure.STORE_UNAVAILABLE, 7)
    assert outcome.reason == "the store at redis://here cannot be used: gone"
    assert next(rows, None) is None  # Read to the end: Spark may use the worker again.


def test_large_messages_go_in_several_transactions(
    settings: StoreSettings, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(folding, "CHUNK_BYTES", 500)
    kept: list[Row] = [message(offset, value=b"x" * 300) for offset in range(10)]
    for_first = fold(settings, kept[:1]).counters.operations
    assert fold(settings, kept, cut=4).counters.operations > 2 * for_first
    assert held(store) == list(range(10))
    # Messages acknowledged in the same chunk do not count towards its size: one transaction.
    healthy = []
    for offset in range(10, 50, 2):
        healthy += [message(offset, value=b"x" * 300), event(offset + 1, EventKind.ACKED, offset)]
    assert fold(settings, healthy).counters.operations <= for_first
    assert held(store) == list(range(10))


@pytest.mark.integration
def test_a_broadcast_is_stored_only_for_those_who_do_not_acknowledge_it(settings, store):
    lists = [[f"d{part}-{number}" for number in range(1_000)] for part in range(12)]
    image = message(0, value=bytes(100_000))
    rows = [
        listed(*({**image, "offset": at, "key": name.encode()} for name in names))
        for at, names in enumerate(lists)
    ]
    [early] = fold_partitions(arrow(rows, 5), FoldTask(settings, {}, recent_from={PARTITION: 0}))
    assert decode_outcome(early.to_pylist()[0]).trouble is WriteFailure.TOO_EARLY
    assert store.partition_position(PARTITION) is None
    for kind in (EventKind.RECEIVED, EventKind.ACKED):
        for at, names in enumerate(lists):
            rows.append(listed(*(event(len(rows), kind, at, client=name) for name in names[1:])))
    marker = [("topic", b"t"), ("id", b"0:9"), ("filter", PROBE_KEY.encode())]
    counters = fold(settings, [*rows, row(len(rows), b"\x001", b"", marker)], cut=5).counters
    assert (counters.messages, counters.stored) == (12_000, 12)
    assert [held(store, names[0]) for names in lists] == [[at] for at in range(12)]
    assert counters.operations < 100
    assert store.partition_position(PARTITION).repeats == '{"marks":{"0":1},"seen":{}}'
