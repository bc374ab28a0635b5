"""How an owned partition treats transaction markers and late events."""

from unittest.mock import Mock

import pytest

from contracts.kafka_topics import KafkaTopics
from contracts.session_census import Census
from contracts.session_event import DEVICE, ConnectionEnded, ConnectRequested, Refused, encode
from coordinator.sessions.effects import Answer
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.partition import OwnedPartition
from kafkaio import Message

HOLDER = ("gw1", "boot")


def decide(owned, *events):
    numbered = enumerate(events, owned.next_offset)
    return owned.decide([Message(key=b"id", value=encode(one), offset=n) for n, one in numbered], 0, Census())


@pytest.fixture
def owned():
    takeover = Mock(partition=0, latest=lambda _: [], resume_offset=Mock(return_value=0))
    partition = OwnedPartition(takeover, KafkaTopics(), Ownership())
    decide(partition, ConnectRequested(*HOLDER, "c1", False, 60, 5, DEVICE, 0))
    return partition


def test_a_loss_completes_when_only_markers_and_aborted_records_remain(owned):
    owned.losses[HOLDER] = 5
    for end, holders in ((2, {HOLDER}), (5, set())):
        owned.reached(end)
        decide(owned)
        assert owned.ownership.processes == holders


def test_a_withdrawn_connect_takes_nothing_over(owned):
    before, late = owned.ownership.session("id"), ("edge1", "boot", "late")
    effects = decide(owned, ConnectRequested(*late, True, 0, 5, DEVICE, 0), ConnectionEnded(*late, None, 0))
    assert effects == [Answer("edge1", "id", Refused("late", 0x88))]
    assert owned.ownership.session("id") == before
