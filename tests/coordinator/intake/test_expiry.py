"""When an unresponsive edge loses its 60 s lease."""

from types import SimpleNamespace

import pytest

from contracts.link.leases import EdgeRecord
from coordinator.intake import expiry
from coordinator.intake.sources import Uplink
from kafkaio import KafkaError, KafkaException


@pytest.mark.parametrize(("outage", "backlog", "expected"), [(0, 0, 62), (58, 0, 102), (0, 130, 182)])
def test_only_the_edges_own_silence_counts(monkeypatch, outage, backlog, expected):
    now = 0
    monkeypatch.setattr(expiry, "time", SimpleNamespace(monotonic=lambda: now))
    uplink = Uplink("uplink", "edge", EdgeRecord("boot", 60_000), "gw", None)
    uplink.heard_at = uplink.checked_at = 0

    def end(_topic):
        if now < outage:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return int(now < backlog)

    while not expiry.has_expired(uplink, SimpleNamespace(end=end), is_deleted=False):
        now += 1
    assert now == expected
