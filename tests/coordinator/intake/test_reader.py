"""I28: the periodic records of many idle edges share a batch, and delay no message."""

from collections import deque
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from confluent_kafka import Message

from coordinator.intake import consumers
from coordinator.intake import reader as module
from coordinator.intake.reader import SourceReader
from coordinator.intake.sources import Uplink
from sluicemq.contracts.link.envelope import PUBLISH, Envelope
from sluicemq.contracts.link.leases import EdgeRecord, Heartbeat
from sluicemq.kafka_io.batches import Batch

HEARTBEAT = Heartbeat.__name__


class Edges:
    def __init__(self, monkeypatch, count=500, lease_ms=60_000):
        self.now, self._fetches, self._offsets = 0.0, deque(), iter(range(1_000_000))
        monkeypatch.setattr(consumers, "_MOST_CONSUMERS", 1)
        monkeypatch.setattr(consumers, "new_consumer", Mock())
        monkeypatch.setattr(consumers, "ConnectionWatch", lambda _: Mock(is_lost=lambda *_: False))
        monkeypatch.setattr(consumers, "poll_batch", self._poll)
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: self.now))
        self.uplinks = [
            Uplink(f"uplink{number}", f"edge{number}", EdgeRecord("boot", lease_ms), "gw1", Mock())
            for number in range(count)
        ]
        self.reader = SourceReader("unused")
        self.reader.assign(self.uplinks)

    def write(self, number, kind):
        headers = [Envelope(kind, "boot").header(), ("qos", b"0")]
        place = {"topic": f"uplink{number}", "partition": 0, "offset": next(self._offsets)}
        self._fetches.append(Batch([Message(**place, key=b"t", value=b"{}", headers=headers)]))

    def poll(self):
        found = self.reader.poll(0.2)
        return {uplink.node: [entry.envelope.kind for entry in entries] for uplink, entries in found.items()}

    def _poll(self, _consumer, _size, seconds, _round_trip):
        self.now += 0.001 if self._fetches else seconds
        return self._fetches.popleft() if self._fetches else None


def test_heartbeats_gather_and_a_message_takes_only_its_own_edges_along(monkeypatch):
    edges = Edges(monkeypatch)
    for number in range(100):
        edges.write(number, HEARTBEAT)
        assert edges.poll() == {}
    edges.write(7, PUBLISH)
    assert edges.poll() == {"edge7": [HEARTBEAT, PUBLISH]}
    while not (others := edges.poll()):
        pass
    assert (len(others), edges.now) == (99, pytest.approx(0.501))


def test_a_short_lease_is_renewed_at_once(monkeypatch):
    edges = Edges(monkeypatch, lease_ms=6_000)
    edges.write(0, HEARTBEAT)
    assert edges.poll() == {"edge0": [HEARTBEAT]}


def test_a_paused_source_is_read_again_instead(monkeypatch):
    edges = Edges(monkeypatch)
    edges.write(0, HEARTBEAT)
    assert edges.poll() == {}
    edges.reader.pause(edges.uplinks[0], 1.0)
    assert not any(edges.poll() for _ in range(5))
