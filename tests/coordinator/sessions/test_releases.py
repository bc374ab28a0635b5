"""What goes back to a group when a member's session ends."""

from __future__ import annotations

from contextlib import closing

import pytest
from confluent_kafka import Message as Record

from contracts.partitioner import partition_of
from contracts.persisted_log import PartitionFold
from contracts.persisted_record import EventKind, Message, decode, encode_event
from contracts.session_event import Subscription
from contracts.shared_record import SOURCES
from coordinator.forwarding.backlogs import Backlogs
from coordinator.forwarding.ranges import OffsetRangeReader
from coordinator.sessions.effects import Recover, Release
from coordinator.sessions.releases import Releases, returned_of
from stores import open_store
from tests.edge.gateway.delivery.devices.client import message_headers

GROUP = "$share/g/t"


def queued(offset: int, qos: int, filter: str = GROUP) -> Message:
    return Message(offset, "c", 1_000_000, offset, "t", filter, b"", [("qos", b"%d" % qos)])


@pytest.mark.mqtt(v5="4.8.2-5")
@pytest.mark.parametrize(
    ("published", "granted", "sent", "is_returned"),
    [
        (1, 2, (), True),
        (1, 2, (5,), True),
        (2, 1, (5,), True),
        (2, 2, (), True),
        (2, 2, (5,), False),
        (2, 2, None, False),
        (1, 1, None, True),
        (1, 0, (), True),
    ],
)
def test_only_redeliverable_messages_are_released(
    published: int, granted: int, sent: tuple[int, ...] | None, is_returned: bool
) -> None:
    """A QoS 2 message that may have been sent goes to no other member [MQTT-4.8.2-5]."""
    release = Release("c", (Subscription(GROUP, granted),), sent)
    assert bool(list(returned_of(release, [queued(5, published)]))) is is_returned


def test_messages_of_present_and_former_groups_are_released() -> None:
    release = Release("c", (Subscription(GROUP, 1),), ())
    messages = [queued(1, 1, "t"), queued(2, 1), queued(3, 1, "$share/other/t")]
    assert [message.offset for message in returned_of(release, messages)] == [2, 3]


class Log:
    """Two partitions of the persisted log, which count the records that are read."""

    def __init__(self):
        self.partitions, self.reads = ([], []), 0

    def append(self, key, value, headers):
        own = self.partitions[partition_of(key.encode(), 2)]
        own.append(Record(offset=len(own), key=key.encode(), value=value, headers=list(headers)))
        return len(own) - 1

    def deliver(self, key, value):
        return self.append(key, value, message_headers((SOURCES, len(self)), filter=GROUP))

    def __len__(self):
        return sum(map(len, self.partitions))

    def end(self, _topic, partition):
        return len(self.partitions[partition])

    def records(self, _topic, partition, start, end):
        for record in self.partitions[partition][start:end]:
            self.reads += 1
            yield record

    def returns(self, store, effects):
        """The payloads that go back, by member."""
        ranges = OffsetRangeReader("127.0.0.1:0", "persisted")
        ranges._offsets = ranges._ranges = self
        returns = Releases(Backlogs(store, ranges, 2)).returns(effects, None)
        return {one.client_id: [each.value for each in one.messages] for one in returns if one.messages}


MEMBERS = [f"member{number}" for number in range(200)]


@pytest.fixture
def store(tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/store.db")) as store:
        yield store


def test_the_late_messages_of_many_members_take_one_pass_over_the_log(store):
    """CONNECTs wait for the transaction that reads them."""
    log, effects, expected = Log(), [], {}
    for number, name in enumerate(MEMBERS):
        is_cleared, has_queue = number % 2 == 0, number % 3 > 0
        acknowledged, late = log.deliver(name, b"acknowledged"), log.deliver(name, b"late")
        log.deliver(name, b"not reported")
        log.append(name, *encode_event(EventKind.ACKED, [acknowledged]))
        if is_cleared:
            log.append(name, *encode_event(EventKind.CLEARED))
        effects += [Recover(name, (acknowledged, late), has_queue)] * 2
        if is_cleared or not has_queue:
            expected[name] = [b"late"]
    for _ in range(6_000):
        log.deliver("other", b"")
    assert log.returns(store, effects) == expected
    assert log.reads < 2 * len(log)


@pytest.mark.integration
@pytest.mark.parametrize(("page_bytes", "passes"), [(1 << 20, 1), (50_000, 5)])
def test_ended_sessions_share_a_pass_as_far_as_their_queues_fit(store, monkeypatch, page_bytes, passes):
    monkeypatch.setattr("coordinator.forwarding.backlogs.PAGE_BYTES", page_bytes)
    log, stored = Log(), b"s" * 1_000
    for name in MEMBERS:
        log.deliver(name, stored)
    for number, records in enumerate(log.partitions):
        fold = PartitionFold(None)
        for one in records:
            fold.take(decode(one.offset(), one.key(), one.value(), one.headers()))
        store.write(number, fold.batch())
    for name in MEMBERS[::10]:
        log.deliver(name, b"logged")
    effects = [Release(name, (Subscription(GROUP, 1),), ()) for name in MEMBERS * 2]
    expected = {name: [stored] for name in MEMBERS} | {name: [stored, b"logged"] for name in MEMBERS[::10]}
    assert log.returns(store, effects) == expected
    assert passes / 2 < log.reads / len(MEMBERS[::10]) <= passes
