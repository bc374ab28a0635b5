"""A seeded search for lost and repeated messages, with the real sink, store and backlog reads, and a list for Kafka.

Writes fail halfway, lose their reply or meet a full server. Two sinks retry them with any bounds, and the store goes
back to earlier copies of itself. After each step, a coordinator must load the queues of a plain model.
"""

import random
import threading
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

from coordinator.forwarding.backlog import Backlog, Room
from coordinator.forwarding.ranges import OffsetRangeReader
from sinks.errors import PositionLostError
from sinks.persisted import folding
from sinks.persisted.destination import PersistedDestination
from sinks.progress import Progress
from sinks.supervision import check_positions
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.contracts.routed_record import encode_id
from sluicemq.kafka_io import Message
from sluicemq.stores import Limits, open_store
from sluicemq.stores.redis import RedisStore
from tests.sinks.persisted.rows import PARTITION, arrow, event, row
from tests.sluicemq.stores.faults import RedisFaults, SqlFaults
from tests.sluicemq.stores.servers import POSTGRESQL, running

CLIENTS = "abc"
STEPS = 30


class Log:
    """One partition, and the queues that it means."""

    def __init__(self, rng, limit):
        self.rng, self.limit = rng, limit
        self.rows, self.routed = [], []
        self.pending = {client: [] for client in CLIENTS}
        self.received = {client: set() for client in CLIENTS}
        self.over_limit = set()
        """Messages that the store may drop."""

    def grow(self):
        rng, offset, client = self.rng, len(self.rows), self.rng.choice(CLIENTS)
        pending, received, chance = self.pending[client], self.received[client], rng.random()
        if chance < 0.03:
            self.rows.append(event(offset, EventKind.CLEARED, client=client))
            pending.clear()
            received.clear()
        elif chance < 0.15 and received:
            received.remove(done := rng.choice(sorted(received)))
            self.rows.append(event(offset, EventKind.ACKED, done, client=client))
        elif chance < 0.5 and pending:
            pending.remove(done := rng.choice(pending))
            kind = rng.choice((EventKind.ACKED, EventKind.RECEIVED))
            self.rows.append(event(offset, kind, done, client=client))
            if kind is EventKind.RECEIVED:
                received.add(done)
        elif chance < 0.65 and self.routed:
            self.rows.append(rng.choice(self.routed[-3:]) | {"offset": offset})  # the router repeats it
        else:
            self._publish(rng.sample(CLIENTS, rng.randint(1, 2)))

    def _publish(self, clients):
        headers = [("message-expiry", b"3600"), ("published-at", b"1000")] * self.rng.randrange(2)
        headers += [
            ("topic", b"t"),
            ("id", encode_id(self.rng.randrange(2), len(self.rows))),
            ("filter", b"t"),
        ]
        for client in clients:
            self.pending[client].append(len(self.rows))
            self.over_limit.update(self.pending[client][: -self.limit])
            self.routed.append(row(len(self.rows), client.encode(), b"x", headers))
            self.rows.append(self.routed[-1])

    def starts(self, *_):
        return {PARTITION: 0}

    def ends(self, _topic):
        return {PARTITION: len(self.rows)}

    def records(self, _topic, _partition, start, end):
        return [kafka_record(**row) for row in self.rows[start:end]]

    def batches(self, *bounds):
        return filter(None, [self.records(*bounds)])


def kafka_record(offset, key, value, headers, **_):
    pairs = [(header["key"], header["value"]) for header in headers]
    return Message(offset=offset, key=key, value=value, headers=pairs)


class Sink:
    """Stands in for Spark's query, which moves on only after a complete batch."""

    def __init__(self, store, log):
        self.store, self.log = store, log
        self.destination = PersistedDestination(SimpleNamespace(open=lambda: store, prefix="tbmq"))
        self.restart()

    def restart(self):
        positions = self.destination.positions([PARTITION])
        self.writer = self.destination.writer(positions, Progress(), threading.Event())
        self.writer.run = lambda batch, work: [row for rows in work(batch) for row in rows.to_pylist()]
        self.start = positions[PARTITION] or 0

    def attempt(self, end, cut, reads_ahead=False):
        known, stopping = self.writer.known, self.writer.stopping
        work = (
            next(self.destination._drain(None, known, stopping)) if reads_ahead else self.writer.work(known)
        )
        if not self.writer._attempt(arrow(self.log.rows[self.start : end], cut), work):
            self.start = end

    @contextmanager
    def supervised(self):
        try:
            yield
        except PositionLostError:
            self.restart()


@contextmanager
def any_fault(faults, rng):
    chance = rng.random()
    faults.commands_left = rng.randrange(rng.choice((15, 50))) if chance < 0.7 else None
    faults.loses_reply = 0.7 < chance < 0.75
    faults.set_full(rng.random() < 0.1)
    try:
        yield
    finally:
        faults.commands_left, faults.loses_reply = None, False
        faults.set_full(False)


def check_queues(store, log, where):
    stored = {client: store.backlog(PARTITION, client) for client in CLIENTS}
    backlogs = {client: Backlog(client, stored[client], Room(1 << 20)) for client in CLIENTS}
    OffsetRangeReader(None, "").complete(PARTITION, backlogs, len(log.rows))
    for client, loaded in backlogs.items():
        expected = [at for at in log.pending[client] if at in loaded.offsets or at not in log.over_limit]
        assert list(loaded.offsets) == expected, f"{where}: the messages of {client}"
        overflow = stored[client].overflow
        for at in set(log.pending[client]) - set(loaded.offsets):
            assert overflow, f"{where}: {at} of {client} is trimmed without a trace"
            assert overflow.first <= at <= overflow.last, f"{where}: {at} of {client} is outside its overflow"
        assert loaded.received == log.received[client], f"{where}: the PUBRECs of {client}"


def simulate(server, seed, monkeypatch):
    rng, now = random.Random(seed), [1.0]
    log = Log(rng, limit=rng.choice((4, 1_000, 1_000)))
    for module in ("coordinator.forwarding.ranges", "sinks.persisted.read_ahead"):
        for name in ("Offsets", "RangeReader"):
            monkeypatch.setattr(f"{module}.{name}", lambda *_, **__: log)
    with closing(open_store(**server.fresh(), limits=Limits(log.limit), clock=lambda: now[0])) as store:
        monkeypatch.setattr(folding, "_opened", lambda _: store)
        monkeypatch.setattr(folding, "CHUNK_CHANGES", rng.choice((5, 1_000)))
        sinks = [Sink(store, log), Sink(store, log)]
        faults = RedisFaults(store) if isinstance(store, RedisStore) else SqlFaults(store)
        copies = [faults.copy()]
        for step in range(STEPS):
            for _ in range(rng.randrange(10)):
                log.grow()
            sink = rng.choice(sinks)
            end = rng.choice((len(log.rows), rng.randint(sink.start, len(log.rows))))
            with sink.supervised(), any_fault(faults, rng):
                sink.attempt(end, rng.choice((10, 1_000)), reads_ahead=rng.random() < 0.15)
            if (chance := rng.random()) < 0.2:
                copies.append(faults.copy())
            elif chance < 0.3:
                faults.restore(rng.choice(copies[-3:]))
            check_queues(store, log, f"seed {seed}, step {step}")

        with sink.supervised():
            check_positions(sink.writer.known, sink.destination)
        sink.attempt(len(log.rows), 1_000)
        assert store.partition_position(PARTITION).next_offset == len(log.rows), f"seed {seed}"
        check_queues(store, log, f"seed {seed}, at the end")
        now[0] += 3_600
        kept = {client: store.backlog(PARTITION, client).messages for client in CLIENTS}
        assert store.counts().messages == sum(map(len, kept.values())), f"seed {seed}: hidden messages"
        if log.over_limit:
            return  # a failure while it trims can leave a queue's count of expired messages inexact
        for client, messages in kept.items():
            lasting = sum("message-expiry" not in message.headers_text for message in messages)
            assert store.waiting(PARTITION, client).messages == lasting, f"seed {seed}: the index of expiries"


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["redis", "sqlite", POSTGRESQL])
def test_no_fault_of_the_store_loses_or_repeats_a_message(kind, monkeypatch):
    with running(kind) as server:
        for seed in range(12 if kind == "redis" else 2):
            simulate(server, seed, monkeypatch)
