"""What killed nodes of earlier releases have left, as their bytes, and what today's owner makes of it."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from admin.upgrade import context, standstill
from admin.upgrade.sessions import convert_sessions
from admin.upgrade.share_members import convert_share_members
from coordinator.sessions.effects import PublishWill
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.partition import OwnedPartition
from sluicemq.contracts import retained_record, session_record
from sluicemq.contracts.consumer_groups import sessions_group
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import TopicPartition
from sluicemq.kafka_io.clients import new_consumer, new_producer
from sluicemq.kafka_io.groups.members import committed_offsets
from sluicemq.kafka_io.groups.positions import Positions
from sluicemq.kafka_io.groups.role import Takeover
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import record_headers
from sluicemq.kafka_io.transactions import Transaction, fencing_producer
from tests.nodes import new_cluster

pytestmark = [pytest.mark.integration, pytest.mark.simulated]

NODE = '"node":"gw1","boot":"b"'
TERMS = '"expiry":600,"protocol":5,"client_type":"DEVICE"'
WILL = [("will-topic", b"last"), ("will-delay", b"10"), ("will-payload", b"gone")]


class OldCluster:
    """Each client has one connection, with its own id. All records are in partition 1."""

    def __init__(self, cluster):
        self.kafka, self.topics = cluster.kafka, cluster.topics
        self.group = sessions_group(self.topics.prefix)
        self.offsets, self.reader = Offsets(self.kafka, committed=False), RangeReader(self.kafka)
        self._producer = new_producer(self.kafka)

    def write(self, topic, key, value, headers=()):
        self._producer.produce(topic, value and value.encode(), key.encode(), 1, headers=list(headers))
        assert self._producer.flush(60) == 0

    def store(self, key, value, headers=()):
        self.write(self.topics.sessions, key, value, headers)

    def session(self, client, state="connected", more=""):
        fields = f'"connection":"{client}",{TERMS},"connected_at_ms":1,"is_persistent":true{more}'
        self.store(client, f'{{"state":"{state}",{NODE},{fields}}}')

    def will(self, client, more=""):
        self.store(f"{client}\0\0will:{client}", f'{{"connection":"{client}"{more}}}', WILL)

    def event(self, client, type, fields, headers=()):
        value = f'{{"type":"{type}","connection":"{client}",{fields}}}'
        self.write(self.topics.session_requests, client, value, headers)

    def connect(self, client, headers=()):
        self.event(client, "connect", f'{NODE},"clean_start":false,{TERMS},"at_ms":1', headers)

    def publish(self, packet_id, topic="t", retain=b"0", client=b"c", log=None):
        headers = [("client-id", client), ("qos", b"2"), ("retain", retain), ("packet-id", b"%d" % packet_id)]
        self.write(log or self.topics.publishes, topic, "x", headers)

    def commit(self):
        """The old owner has applied the events so far."""
        topic = self.topics.session_requests
        with closing(new_consumer(self.kafka, {"group.id": self.group})) as consumer:
            committed_offsets(consumer, topic, [1], 60)  # until the group has a coordinator
            consumer.commit(
                offsets=[TopicPartition(topic, 1, self.offsets.end(topic, 1))], asynchronous=False
            )

    def upgrade(self):
        for step in convert_sessions, convert_share_members:
            step(context.Cluster(self.kafka, self.topics, context.Stores("")), lambda _: None)

    def read(self, topic):
        ends = self.offsets.ends(topic).items()
        return [record for number, end in ends for record in self.reader.records(topic, number, 0, end)]

    def take_over(self, now_ms):
        """Today's owner after the unread events, and the clients whose wills those have published."""
        topics = self.topics
        with closing(new_consumer(self.kafka, {"group.id": self.group})) as consumer:
            [committed] = committed_offsets(consumer, topics.session_requests, [1], 60)
        state = topics.session_requests, topics.sessions, topics.removed_applications
        ends = {topic: self.offsets.end(topic, 1) for topic in state}
        owned = OwnedPartition(Takeover(1, committed, ends, self.offsets, self.reader), topics, Ownership())
        effects = owned.decide(self.read(topics.session_requests), now_ms, Census())
        return SimpleNamespace(ownership=owned.ownership, wills=wills_in(effects), offset=committed.offset)


def wills_in(effects):
    return sorted(effect.client_id for effect in effects if isinstance(effect, PublishWill))


@pytest.fixture
def old(kafka, unique, monkeypatch):
    return OldCluster(new_cluster(kafka.bootstrap, unique("old"), monkeypatch))


@pytest.mark.only_real("Kafka's rules for the offsets of a group that still has a member")
def test_an_exchange_stays_open_exactly_if_its_message_was_written(old, monkeypatch, caplog):
    old.event("c", "q2_released", '"packet_id":1')  # of an earlier use
    old.commit()
    old.session("c")
    old.publish(2)  # an earlier use, below the floor
    for packet_id in (3, 7):
        old.publish(packet_id)
    old.publish(2, client=b"other")
    old.publish(4, log=old.topics.delayed)
    old.store("c\0\0q2:1", '{"packet_id":1,"state":"confirmed"}')
    old.store("c\0\0q2:2", '{"packet_id":2,"source_partition":1,"floor":1}')
    old.store("c\0\0q2:3", '{"packet_id":3,"source_partition":1,"floor":1}')
    old.store("c\0\0q2:4", '{"packet_id":4,"source_partition":2000001}')
    old.store("c\0\0q2:5", '{"packet_id":5}')
    old.store("c\0\0q2:6", '{"packet_id":6,"state":"confirmed"}')
    old.store("c\0\0q2:11", '{"packet_id":11,"state":"confirmed"}')
    old.store("c\0\0q2:11", None)
    old.event("c", "q2_confirmed", '"packet_id":5')  # retention has deleted its message
    old.event("c", "q2_released", '"packet_id":6')
    for packet_id in (6, 7, 8):  # 6 is used again
        old.event("c", "q2_begun", f'"packet_id":{packet_id},"source_partition":1,"floor":1')
    old.event("c", "q2_confirmed", '"packet_id":8')
    old.event("c", "q2_confirmed", '"packet_id":9')  # without its beginning
    old.event("c", "q2_changed", '"confirmed":[10]')
    old.connect("new")
    old.event("new", "q2_begun", '"packet_id":1,"source_partition":0,"floor":0')
    old.event("new", "q2_confirmed", '"packet_id":1')

    with monkeypatch.context() as failing:
        failing.setattr(Transaction, "send_offsets", lambda opened, *_: (opened.flush(), 1 / 0))
        with pytest.raises(ZeroDivisionError):
            old.upgrade()
    killed = fencing_producer(old.kafka, f"{old.topics.sessions}-upgrade", timeout_ms=900_000)
    killed.begin_transaction()
    killed.produce(old.topics.sessions, None, b"c", 1)
    assert killed.flush(60) == 0
    with closing(new_consumer(old.kafka, {"group.id": old.group})) as not_timed_out:
        not_timed_out.subscribe([old.topics.session_requests])
        while not not_timed_out.assignment():
            not_timed_out.poll(0.1)
        old.upgrade()
    sizes = [len(old.read(topic)) for topic in (old.topics.sessions, old.topics.session_requests)]
    old.upgrade()
    assert [len(old.read(topic)) for topic in (old.topics.sessions, old.topics.session_requests)] == sizes

    owner = old.take_over(epoch_ms())
    assert owner.ownership.inbound("c") == (1, 3, 4, 5, 7, 8, 10)
    assert owner.ownership.inbound("new") == (1,)
    assert "Skipping" not in caplog.text
    copies = Positions(old.kafka, old.topics.positions, old.group, old.topics.session_requests)
    assert copies.read(old.offsets, old.reader)[1].offset == owner.offset


async def test_the_next_upgrade_does_not_wait_for_the_transaction_of_one_that_was_killed(old, monkeypatch):
    def kill_and_begin_again():
        killed = fencing_producer(old.kafka, f"{old.topics.sessions}-upgrade", timeout_ms=900_000)
        killed.begin_transaction()
        killed.produce(old.topics.sessions, b"{}", b"c", 1)
        assert killed.flush(60) == 0
        cluster = context.Cluster(old.kafka, old.topics, context.Stores(""))
        standstill.Standstill(cluster).establish(lambda _: None)
        return old.read(old.topics.sessions)

    monkeypatch.setattr(standstill, "_SHORTEST_SECONDS", 0)
    assert await asyncio.wait_for(asyncio.to_thread(kill_and_begin_again), 120) == []


def test_a_message_that_was_written_is_retained_unless_a_newer_one_is(old):
    old.session("c")
    for packet_id, topic in enumerate(("new", "stale", "replaced", "plain"), 1):
        old.publish(packet_id, topic, b"0" if topic == "plain" else b"1")
        old.store(f"c\0\0q2:{packet_id}", f'{{"packet_id":{packet_id},"source_partition":1}}')
    for topic, offset in (("stale", 0), ("replaced", 9)):
        headers = [("retain", b"1"), ("subscriptions-read", b""), retained_record.id_header(1, offset)]
        old.write(old.topics.retained, topic, "other", headers)
    old.upgrade()
    added = {
        record.key(): retained_record.decode(record.key(), record.value(), record_headers(record)).offset
        for record in old.read(old.topics.retained)
        if record.value() == b"x"
    }
    assert added == {b"new": 0, b"stale": 1}


def test_each_will_that_a_gateway_was_delaying_or_publishing_comes_once(old, caplog):
    now_ms = epoch_ms()
    ended = f'{NODE},"expiry":600,"at_ms":{now_ms},"sent":[7]'
    for client in ("lingering", "lingered and published"):
        old.session(client, "lingering", f',"ended_at_ms":{now_ms},"sent":[7]')
        old.will(client)
    old.event("lingered and published", "will_begun", f'"at_ms":{now_ms}')
    old.event("lingered and published", "ended", ended)
    for client in ("announced", "published"):
        old.session(client)
        old.will(client, f',"begun_at_ms":{now_ms}')
    for client in ("unread", "unread and published"):
        old.connect(client, WILL)
        old.event(client, "ended", f'{ended},"will_delay":10')
    old.event("unread and published", "will_begun", f'"at_ms":{now_ms}')
    for client in ("published", "lingered and published", "unread and published"):
        old.write(old.topics.publishes, "last", "gone", [("will", client.encode())])

    old.upgrade()
    old.upgrade()
    owner = old.take_over(now_ms + 9_000)
    assert owner.wills == []
    for client in ("lingering", "unread"):
        session = owner.ownership.session(client)
        assert (session.state, session.ended_at_ms, session.sent) == ("offline", now_ms, (7,))
    assert wills_in(owner.ownership.expire(now_ms + 10_000)) == ["lingering", "unread"]
    effects = owner.ownership.lose(("gw1", "b"), now_ms + 10_000) + owner.ownership.expire(now_ms + 700_000)
    assert wills_in(effects) == ["announced"]
    assert "Skipping" not in caplog.text


def test_presence_messages_that_waited_are_published_once_and_in_order(old):
    changes = {
        sequence: f'{{"client_id":"c","state":"offline","reason":"normal","time":7,"node":"gw1","user":null,'
        f'"connection":"c","sequence":{sequence}}}'
        for sequence in (8, 10, 9)
    }
    for sequence, change in changes.items():
        old.store(f"c\0\0presence:{sequence}", change)
    old.store("c\0\0presence:8", None)
    for _ in range(2):
        old.upgrade()
    published = [(record.key(), record.value().decode()) for record in old.read(old.topics.publishes)]
    assert published == [(b"$SYS/clients/c/state", changes[sequence]) for sequence in (9, 10)]
    assert not any({record.key(): record.value() for record in old.read(old.topics.sessions)}.values())


def test_what_a_member_may_have_been_sent_at_qos_2_counts_as_announced(old):
    members = {
        "known": (2, "offline", ',"sent":[1,2]', (1, 3)),
        "lost": (2, "offline", ',"is_sent_unknown":true', (0, 4)),
        "killed": (2, "connected", "", (0, 4)),
        "lowered": (1, "offline", ',"sent":[3],"has_lowered_qos":true', (3, 4)),
        "at QoS 1": (1, "connected", "", ()),
    }
    for client, (qos, state, more, _) in members.items():
        old.session(client, state, more)
        old.store(f"{client}\0$share/g/t", f'{{"filter":"$share/g/t","qos":{qos}}}')
    ended = '"connection":"c","client_type":"DEVICE","progress":{"floor":0},"has_ended":true'
    old.store("ended\0\0return:ended", f'{{{ended},"sent":[2]}}')
    for partition in [*old.offsets.ends(old.topics.persisted)] * 4:
        old._producer.produce(old.topics.persisted, b"", b"c", partition)
    assert old._producer.flush(60) == 0
    old.upgrade()
    converted = old.read(old.topics.sessions)
    assert session_record.decode(converted[-1].key(), converted[-1].value()).sent_at_qos_2 == (2, 3)
    ownership = old.take_over(0).ownership
    assert [ownership.session(client).announced for client in members] == [
        case[-1] for case in members.values()
    ]
    old.upgrade()
    assert len(old.read(old.topics.sessions)) == len(converted)
