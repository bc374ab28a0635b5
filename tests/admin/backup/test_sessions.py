"""What a session carries through a backup besides its queue."""

from unittest.mock import Mock

import msgspec
import pytest

from admin.backup import restoring
from admin.backup.entries import DelayedWill, Entry, Queued, Session
from admin.backup.sessions import StoredSession
from admin.backup.wills import with_wills
from sluicemq.contracts import session_record
from sluicemq.contracts.kafka_topics import KafkaTopics

OF_RELEASE_0_2_0 = (
    b'{"type":"session","client_id":"worker","client_type":"DEVICE","protocol":5,"expiry":60,"connected_at_ms":1,'
    b'"ended_at_ms":2,"subscriptions":[{"filter":"$share/g/t","qos":1}]}'
)


def restored(*entries):
    topics, logs = KafkaTopics("restored"), Mock(ends=lambda _: {0: 0}, partitions=lambda _: 1)
    restoring._Queues(logs, topics, None).restore(entries)
    [value] = (
        call.args[2] for call in logs.append.mock_calls if call.args[:2] == (topics.sessions, b"worker")
    )
    return session_record.decode(b"worker", value, [])


@pytest.mark.parametrize(
    ("filter", "has_left"), [("t", False), ("$share/g/t", False), ("$share/former/t", True)]
)
def test_the_owner_learns_of_a_former_groups_messages(filter, has_left):
    session = msgspec.json.decode(OF_RELEASE_0_2_0, type=Entry)
    assert restored(session, Queued("t", filter, b"", [])).has_left_group == has_left


def test_a_lowered_qos_is_remembered():
    record = restored(
        Session("worker", "DEVICE", 5, 60, 1, 2, has_lowered_qos=True),
        Queued("t", "$share/g/t", b"", [], packet_id=7),
    )
    assert len(record.announced) == 2
    assert StoredSession("worker", record, []).entry([], {}, 3).has_lowered_qos


@pytest.mark.parametrize(("connected_at_ms", "is_kept"), [(0, True), (5_999, False), (6_000, True)])
def test_a_will_is_kept_unless_its_client_returns_in_time(connected_at_ms, is_kept):
    before = Session("lamp", "DEVICE", 5, 60, 0, 1_000, will=DelayedWill("t", b"gone", [], 5, 6_000))
    [after] = with_wills([Session("lamp", "DEVICE", 5, 60, connected_at_ms, 9_000)], {"lamp": before})
    assert after.will == (before.will if is_kept else None)
