"""Cancelling by column, against the fold that takes every record."""

import json
import random
from collections import Counter
from dataclasses import asdict
from typing import ClassVar
from unittest.mock import Mock

import pytest

from sinks.outcomes import decode_outcome
from sinks.persisted import folding
from sinks.persisted.cancelling import cancel_acknowledged
from sinks.persisted.folding import FoldTask, fold_partitions
from sluicemq.contracts.duplicates import ALL_CLIENTS
from sluicemq.contracts.persisted_log import PartitionFold
from sluicemq.contracts.persisted_record import EVENT, EventKind, Message, decode_all
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.retained_record import COPIES
from sluicemq.contracts.routed_record import RULES, TOPIC, decode_route, encode_id
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.stores import StoreUnavailableError
from sluicemq.telemetry.drop_ranking import DropRanking
from tests.seeds import seeds
from tests.sinks.persisted.rows import PARTITION, Row, arrow, event, listed, message, row

CLIENTS = ("a", "b", "gerät")
FILTERS = ("t", "t", "t/#", "$share/g/t", "$share/h/t")
SOURCES = (0, 0, 0, 1, RULES + 10_000, COPIES)


def routed(offset, key=b"a", topic=b"t", id=b"0:1", filter=b"t", before=()) -> Row:
    return row(offset, key, b"x", [*before, (TOPIC, topic), (h.ID, id), (h.FILTER, filter)])


def marker(offset, source_offset) -> Row:
    return routed(offset, key=b"\x001", id=encode_id(0, source_offset), filter=PROBE_KEY.encode())


def unusual(rng, offset, earlier) -> Row:
    """Malformed, a probe, or valid in a spelling that our writers do not use."""
    acked = [(EVENT, b"acked")]
    return rng.choice(
        [
            *(routed(offset, key=key) for key in (None, b"", b"a\0", b"\xff", b"\xed\xa0\x80")),
            *(routed(offset, topic=topic) for topic in (None, b"\xff")),
            *(routed(offset, filter=key) for key in (None, b"", b"\xff", b"\0t", PROBE_KEY.encode())),
            *(routed(offset, id=id) for id in (None, b"7", b"0:-1", b"0:+9", b"0:09", b"0:9\n", b"1:2:3")),
            *(routed(offset, id=encode_id(5, number)) for number in (2**63 - 1, 2**63)),
            routed(offset, before=acked),
            *(row(offset, b"a", b"[1]", headers) for headers in (None, [], [(EVENT, None)], [(EVENT, b"x")])),
            *(row(offset, b"a", value, acked) for value in (None, b"[]", b"[01]", b"[1,]", b"[-1]", b"\xff")),
            row(offset, b"a", json.dumps([earlier, 0]).encode(), [(EVENT, b"received")]),
            row(offset, b"a", b"[%d]" % earlier, [*acked, ("extra", b"")]),
            row(offset, None, b"[%d]" % earlier, acked),
            *(routed(offset, key=key) for key in (b"\0", b"\0\0", b"\0a\0\x001", b"\0a\0\xff\x001")),
            *(
                row(offset, b"\0a\0b\x001", value, acked)
                for value in (b"[1]", b"[[1]]", b"[[],[%d]]" % earlier)
            ),
            row(offset, b"\0a\0b\x001", b"[[1],[1]]", [(EVENT, b"cleared")]),
            marker(offset, 999),
        ]
    )


def random_log(rng: random.Random) -> list[Row]:
    """Fan-out, overlapping filters, replays, QoS 2, late and foreign acknowledgements, clean starts and gaps."""
    rows, offset, sources, recent = [], 0, Counter(), [(0, "a")]
    oddness = rng.choice((0, 0, 0.02, 0.2))
    lists = rng.choice((0, 0, 0.05, 0.5))
    for _ in range(rng.randrange(1, 250)):
        offset += rng.choice((1, 1, 1, 3))
        client, dice = rng.choice(CLIENTS), rng.random()
        if rng.random() < oddness:
            rows.append(unusual(rng, offset, rng.choice(recent[-5:])[0]))
            recent.append((offset, "a"))
        elif dice < 0.55:
            source = rng.choice(SOURCES)
            sources[source] = max(0, sources[source] + rng.choice((0, 0, 0, 1, 1, 1, 1, 2, -3)))
            id, filter = encode_id(source, sources[source]), rng.choice(FILTERS).encode()
            rows.append(routed(offset, client.encode(), b"t", id, filter, [(h.QOS, b"1")] * rng.randrange(3)))
            recent.append((offset, client))
            if rng.random() < lists:
                recent.append((offset, other := rng.choice(CLIENTS)))
                rows[-1] = listed(rows[-1], message(offset, other))
        elif dice < 0.56:
            rows.append(
                event(offset, EventKind.DROPPED, rng.choice(recent)[0], rng.randrange(9), client=client)
            )
        elif dice < 0.57:
            flagged = sorted({at for at, _ in recent[-12:]})
            rows.append(event(offset, EventKind.DUPLICATES, *flagged, client=ALL_CLIENTS))
        elif dice < 0.6:
            rows.append(marker(offset, max(0, sources[0] + rng.choice((-1, 0, 1, 1, 2)))))
            sources[0] += rng.choice((0, 1, 2, 2, 5))
        elif dice < 0.98:
            chosen = [at for at, owner in recent[-12:] if rng.random() < (0.6 if owner == client else 0.05)]
            if rng.random() < 0.1:  # messages that do not exist yet
                chosen += range(offset, offset + 5)
            kind = EventKind.RECEIVED if rng.random() < 0.25 else EventKind.ACKED
            rows.append(event(offset, kind, *chosen or [0], client=client))
            if others := rng.choices(recent[-12:], k=rng.randrange(3)):
                rows[-1] = listed(rows[-1], *(event(offset, kind, at, client=owner) for at, owner in others))
        else:
            rows.append(event(offset, EventKind.CLEARED, client=client))
    return rows


def plain_fold(start, rows, counts):
    fold = PartitionFold(start)
    for logged in rows:
        headers = [(header["key"], header["value"]) for header in logged["headers"] or ()]
        try:
            if is_answer(headers):
                fold.repeats.passed((marker := decode_route(headers)).partition, marker.offset)
            else:
                fold.take_all(
                    records := decode_all(logged["offset"], logged["key"], logged["value"], headers)
                )
                counts["messages"] += sum(isinstance(record, Message) for record in records)
        except RecordError:
            counts["unreadable"] += 1
        fold.skip_to(logged["offset"] + 1)
    counts.update(records=len(rows), repeats=fold.repeated)
    return fold.batch()


class RecordingStore:
    operations = 0
    lost: ClassVar = Counter()
    drops = DropRanking()

    def __init__(self):
        self.batches = []

    def partition_position(self, _partition):
        return self.batches[-1].position if self.batches else None

    def write(self, _partition, batch):
        self.batches.append(batch)
        return 0

    def sweep(self, _partition):
        pass


@pytest.mark.parametrize("seed", seeds(200))
def test_every_transaction_equals_the_plain_fold_of_its_range(monkeypatch, seed) -> None:
    """A store applies its limits, expiry and fencing to these, so it gives the same result too."""
    monkeypatch.setattr("sinks.persisted.look_ahead.MAX_BYTES", 0)
    rng, store, counts, expected = random.Random(seed), RecordingStore(), Counter(), Counter()
    monkeypatch.setattr(folding, "_opened", lambda _settings: store)
    monkeypatch.setattr(folding, "STEP_RECORDS", rng.choice((7, 40, 10_000)))
    monkeypatch.setattr(folding, "CHUNK_CHANGES", rng.choice((3, 30, 5_000)))
    rows = random_log(rng)
    for batch in (rows[: rng.randint(1, len(rows))], rows):  # the second repeats the first
        [outcome] = fold_partitions(arrow(batch, rng.choice((25, 1_000))), FoldTask(None, {}))
        counts.update(asdict(decode_outcome(outcome.to_pylist()[0]).counters))
    position = None
    for written in store.batches:
        span = range(position.next_offset if position else 0, written.position.next_offset)
        plain = plain_fold(position, [row for row in rows if row["offset"] in span], expected)
        assert written == plain
        assert all(list(changes.added) == sorted(changes.added) for changes in written.clients.values())
        position = written.position
    assert position.next_offset == rows[-1]["offset"] + 1
    assert {name: counts[name] for name in expected} == dict(expected)


@pytest.mark.parametrize("kinds", [[EventKind.ACKED], [EventKind.RECEIVED, EventKind.ACKED]])
def test_acknowledged_messages_are_not_decoded(kinds) -> None:
    rows = [routed(0, key=b"\x001", filter=PROBE_KEY.encode()), event(1, EventKind.CLEARED)]
    for at in range(10, 3_010, 3):
        rows += [message(at), *(event(at + 1 + index, kind, at) for index, kind in enumerate(kinds))]
    [batch] = folding._steps(arrow(rows, len(rows)), 0)
    remainder = cancel_acknowledged(batch, PartitionFold(None))
    # The last message is the next deduplication state.
    assert (remainder.cancelled, len(remainder.records)) == (999, 3 + len(kinds))


def test_a_long_log_with_a_replay_is_one_transaction(monkeypatch) -> None:
    count, store = folding.STEP_RECORDS + 500, RecordingStore()
    monkeypatch.setattr(folding, "_opened", lambda _settings: store)
    rows = [message(0)]
    for at in range(100, count, 100):
        rows += [message(offset) for offset in range(at, at + 98)]
        rows += [{**message(at), "offset": at + 98}, event(at + 99, EventKind.ACKED, *range(at - 100, at))]
    list(fold_partitions(arrow(rows, count), FoldTask(None, {PARTITION: None})))
    assert store.batches == [plain_fold(None, rows, Counter())]
    assert len(store.batches[0].clients["c"].added) == 98


def test_an_acknowledgement_removes_a_received_mark_that_preceded_its_message(monkeypatch) -> None:
    store = RecordingStore()
    monkeypatch.setattr(folding, "_opened", lambda _settings: store)
    rows = [event(0, EventKind.RECEIVED, 3), message(1), message(2)]
    rows += [message(3), message(4), event(5, EventKind.ACKED, 3)]
    list(fold_partitions(arrow(rows, 3), FoldTask(None, {})))
    assert store.batches == [plain_fold(None, rows, Counter())]


def test_markers_and_merged_acknowledgements_do_not_prevent_cancelling(monkeypatch):
    count = folding.STEP_RECORDS - 2
    acked = listed(*(event(count + 1, EventKind.ACKED, *range(count), client=letter) for letter in "ab"))
    rows = [*(routed(at, id=encode_id(0, at)) for at in range(count)), marker(count, count), acked]
    taken = []
    monkeypatch.setattr(folding, "_opened", lambda _settings: RecordingStore())
    monkeypatch.setattr(PartitionFold, "take_all", lambda _fold, record: taken.append(record))
    list(fold_partitions(iter(arrow(rows, len(rows))), FoldTask(None, {})))
    assert len(taken) == 2  # the last message, and what remains of the acknowledgements


def test_a_failed_sweep_does_not_fail_the_batch(monkeypatch) -> None:
    store = RecordingStore()
    store.sweep = Mock(side_effect=StoreUnavailableError("postgresql://127.0.0.1", "no answer for 30 s"))
    monkeypatch.setattr(folding, "_opened", lambda _settings: store)
    [outcome] = fold_partitions(arrow(random_log(random.Random(0)), 1_000), FoldTask(None, {}))
    assert store.sweep.called
    assert decode_outcome(outcome.to_pylist()[0]).trouble is None
