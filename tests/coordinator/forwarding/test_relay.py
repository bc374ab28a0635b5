"""When a relay sends heartbeats."""

from types import SimpleNamespace
from unittest.mock import Mock

from coordinator.forwarding.relay import Relay
from sluicemq.contracts.link.forwarding import StreamRequest
from tests.coordinator.forwarding.harness import TOPICS


def test_heartbeats_are_rare_unless_a_request_or_a_partition_may_be_lost(monkeypatch):
    loop, writer, peer = Mock(), Mock(), Mock(node="gw1", incarnation="boot")
    loop.time.return_value = 100.0
    monkeypatch.setattr("asyncio.get_running_loop", lambda: loop)
    forwarder = SimpleNamespace(partition=lambda _: None, on_assigned=lambda _: None, rebalanced_at=0.0)
    relay = Relay(Mock(), TOPICS.of_attachments(1), writer, forwarder)

    def heartbeats(ticks):
        writer.reset_mock()
        for _ in range(ticks):
            loop.time.return_value += 0.5
            relay.start()
        return writer.write.call_count

    for sequence in range(2):
        relay._relay(peer, StreamRequest(0, 0, sequence, []))
        assert (heartbeats(1), heartbeats(12)) == (1, 2)
    forwarder.rebalanced_at = loop.time()
    assert heartbeats(12) == 12
