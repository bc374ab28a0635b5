"""When an unresponsive edge loses its 60 s lease."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from coordinator.intake import service
from coordinator.intake.sources import Uplink
from sluicemq.contracts.link.leases import EdgeRecord
from sluicemq.kafka_io import KafkaError, KafkaException


@pytest.mark.parametrize(("outage", "backlog", "expected"), [(0, 0, 62), (58, 0, 102), (0, 130, 182)])
def test_only_the_edges_own_silence_counts(monkeypatch, outage, backlog, expected):
    now = 0
    monkeypatch.setattr(service, "time", SimpleNamespace(monotonic=lambda: now))
    uplink = Uplink("uplink", "edge", EdgeRecord("boot", 60_000), "gw", None)
    uplink.heard_at = uplink.checked_at = 0

    def ends_of(partitions):
        if now < outage:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return dict.fromkeys(partitions, int(now < backlog))

    while not service.expired(
        [uplink], SimpleNamespace(ends_of=ends_of), Mock(problem=lambda _: None, names={"uplink"})
    ):
        now += 1
    assert now == expected


def test_one_query_serves_all_silent_edges_and_an_unavailable_uplink_spares_only_its_own():
    uplinks = [Uplink(f"uplink{n}", f"edge{n}", EdgeRecord("boot", 60_000), "gw", None) for n in range(300)]
    for uplink in uplinks:
        uplink.heard_at = uplink.checked_at = uplink.heard_at - 100
    problems = {"uplink0": KafkaError.LEADER_NOT_AVAILABLE, "uplink1": KafkaError.UNKNOWN_TOPIC_OR_PART}
    cache = Mock(problem=lambda topic: KafkaError(problems[topic]) if topic in problems else None)
    cache.names = {uplink.topic for uplink in uplinks} - {"uplink1"}
    offsets = Mock(**{"ends_of.side_effect": lambda partitions: dict.fromkeys(partitions, 0)})
    assert service.expired(uplinks, offsets, cache) == set(uplinks[1:])
    [query] = offsets.ends_of.call_args_list
    assert len(query.args[0]) == 298
