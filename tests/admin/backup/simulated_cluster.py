"""A cluster whose components take steps in a seeded order. The owner, the dispatchers and the fold are the real ones.

Every message is for all of `RECEIVERS`, and its payload is unique.
"""

import random
from collections import defaultdict
from functools import partial
from itertools import count

from coordinator.sessions.effects import Clear, PublishWill, Return, Store
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.returns.reader import _portion
from coordinator.shares.applications.dispatch import GroupPartition
from coordinator.shares.dispatch import SharedMessage, receiver
from coordinator.shares.partition import DispatchedPartition
from coordinator.shares.writing import Records
from coordinator.subscriptions.groups import Member
from sluicemq.contracts import (
    persisted_record,
    session_event,
    session_record,
    shared_record,
    subscription_record,
)
from sluicemq.contracts.application_progress import Progress, ranges_of
from sluicemq.contracts.application_shares import consumer_group, source_of
from sluicemq.contracts.consumer_groups import intake_group, sessions_group
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_log import ClearedMessages, PartitionFold, is_shared
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.session_event import (
    APPLICATION,
    NEVER,
    ApplicationProgress,
    ConnectionEnded,
    ConnectRequested,
    QueuedLate,
    SharesDeclined,
    Subscribed,
    Subscription,
)
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.share_strategies import Strategies
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.will_record import Will
from sluicemq.kafka_io.recipient_lists import RecipientLists
from sluicemq.stores.sql_limit import QueueLimit
from tests.admin.backup.simulated_kafka import Partitions

TOPICS = KafkaTopics("simulated")
DEVICES, APPLICATIONS, LAMP, DASHBOARD = RECEIVERS = "$share/devices/t", "$share/apps/t", "lamp", "dashboard"
SHARED_TOPIC = TOPICS.application_share("t")
PARTITIONS = 2
STEP_MS = 10
LISTS = RecipientLists(PARTITIONS, Sharing(2, 3))


def headers_at(qos):
    return encode_headers(PublishRecord("t", b"", "publisher", "n", qos))


def decoded(record, key=None):
    return persisted_record.decode(record.offset(), key or record.key(), record.value(), record.headers())


class SimulatedCluster:
    def __init__(self, seed, store):
        self.random, self.store, self.kafka = random.Random(seed), store, Partitions()
        self.now_ms = 0
        self.is_owner_stalled = False
        self.acknowledged = set()
        """The payloads that the cluster has accepted, including the wills whose delay has begun."""
        self.finished = {name: set() for name in RECEIVERS}
        self.moving = 0
        """How many components have written messages to a new place, and not yet removed them from the old one."""
        self._levels = self.random.choice(((1,), (1, 2)))
        self._numbers = count()
        self._owner = Ownership()
        self._members = {DEVICES: {}, APPLICATIONS: {}}
        self._folds = [PartitionFold(None) for _ in range(PARTITIONS)]
        self._done = defaultdict(set)
        self._delayed = []
        self._dispatched = DispatchedPartition(partition_of(DEVICES.encode(), PARTITIONS), Strategies())
        self._shared = [
            GroupPartition(number, source_of("id", "apps", number), group=APPLICATIONS)
            for number in range(PARTITIONS)
        ]
        names = "publishes inbox delayed retained persisted shares share_states subscriptions sessions session_requests"
        for topic in (SHARED_TOPIC, *(getattr(TOPICS, name) for name in names.split())):
            self.kafka.create(topic, PARTITIONS)
        # A member that stays offline keeps each group in existence.
        clients = [self._subscriber(name) for name in RECEIVERS]
        for client in clients:
            while next(client) != "subscribed":
                self._own()
        clients += [self._member(group) for group in (DEVICES, APPLICATIONS) * 2] + [self._leaving_wills()]
        self._steps = [
            *(partial(next, client) for client in clients),
            *(self._publish, self._take_inbox, self._publish_delayed, self._route, self._own, self._sink),
            *(partial(next, self._dispatcher()), self._dispatch_to_applications, self._return_queue) * 2,
        ]
        self.change_speeds()

    def change_speeds(self):
        """Let other components fall behind."""
        self._speeds = [self.random.choice((1, 5, 10)) for _ in self._steps]

    def run(self, steps):
        for step in self.random.choices(self._steps, self._speeds, k=steps):
            self.now_ms += STEP_MS
            step()

    def route_all(self):
        for partition in range(PARTITIONS):
            self._route(partition, 1_000_000)

    def commit_position(self):
        number, checkpoint = self._dispatched.number, self._dispatched.checkpoint()
        key = shared_record.encode_state_key(number)
        self.kafka.produce(TOPICS.share_states, checkpoint.value, key, partition=number)
        checkpoint.committed()

    # publishing

    def _publish(self):
        payload, headers = b"m%d" % next(self._numbers), headers_at(self.random.choice(self._levels))
        topic = self.random.choice((TOPICS.publishes, TOPICS.publishes, TOPICS.inbox))
        key = self.random.choice((b"t", b"$delayed/1/t")) if topic == TOPICS.inbox else b"t"
        self.kafka.produce(topic, payload, key, headers, self._any_partition())
        self.acknowledged.add(payload)

    def _take_inbox(self):
        most = self.random.choice((0, 0, 0, 0, 6))
        for record in self.kafka.consume(
            intake_group(TOPICS.prefix), TOPICS.inbox, self._any_partition(), most
        ):
            if record.key() == b"t":
                self.kafka.produce(TOPICS.publishes, record.value(), b"t", record.headers())
            else:
                self.kafka.produce(TOPICS.delayed, record.value(), b"t\0" + record.value(), record.headers())
                self._delayed.append(record)

    def _publish_delayed(self):
        if self._delayed and self.random.random() < 0.15:
            due = self._delayed.pop(0)
            self.kafka.produce(TOPICS.delayed, None, b"t\0" + due.value())
            self.kafka.produce(TOPICS.publishes, due.value(), b"t", due.headers())

    def _route(self, partition=None, most=4):
        source = self._any_partition() if partition is None else partition
        records = self.kafka.consume("router", TOPICS.publishes, source, most)
        for record in records * self.random.choice((1, 1, 2)):  # overlapping generations repeat
            headers = [*record.headers(), ("topic", b"t"), ("id", b"%d:%d" % (source, record.offset()))]
            for topic, key, filter in (
                *(
                    (TOPICS.persisted, key, "t")
                    for key in LISTS.targets([LAMP, *self.random.sample("abyz", 2)])
                ),
                (TOPICS.application(DASHBOARD), str(source), "t"),
                (TOPICS.shares, DEVICES, DEVICES),
                (SHARED_TOPIC, str(source), "t"),
            ):
                self.kafka.produce(
                    topic, record.value(), key.encode(), [*headers, ("filter", filter.encode())]
                )

    # coordinators and the sink

    def _own(self):
        if self.is_owner_stalled:
            return
        group = sessions_group(TOPICS.prefix)
        for record in self.kafka.consume(group, TOPICS.session_requests, self._any_partition(), 8):
            event = session_event.decode_event(record.value(), record.headers())
            self._commit(self._owner.apply(record.key().decode(), event, self.now_ms))
        self._commit(self._owner.expire(self.now_ms))

    def _return_queue(self):
        if self.random.random() < 0.3 and (read := self._owner.returns.next_read(lambda *_: True)):
            wanted = read.wanted
            if wanted.client_type != APPLICATION and wanted.has_ended and wanted.end is not None:
                queue = self._cleared(read.client_id, range(wanted.progress.floor, wanted.end))
            else:
                queue = self._queue(read.client_id, with_done=True)
                queue = [message for message in queue if wanted.end is None or message.offset < wanted.end]
            self._commit(list(self._owner.returns.take(read, _portion(read, queue))))

    def _commit(self, effects):
        for returned in (effect for effect in effects if isinstance(effect, Return)):
            offsets = [message.offset for message in returned.messages]
            for message in returned.messages:
                self._return(message)
            if returned.client_type == APPLICATION:
                self._done[returned.client_id].update(offsets)
            else:
                self._log_event(returned.client_id, EventKind.ACKED, offsets)
        for effect in effects:
            if isinstance(effect, Store):
                record, (client_id, _) = effect.record, session_record.decode_key(effect.key)
                value, headers = record and session_record.encode(record), session_record.headers_of(record)
                partition = partition_of(client_id.encode(), PARTITIONS)
                self.kafka.produce(TOPICS.sessions, value, effect.key, headers, partition)
                if getattr(record, "due_at_ms", None):
                    self.acknowledged.add(record.will.payload)
            elif isinstance(effect, Clear):
                self._log_event(effect.client_id, EventKind.CLEARED)
            elif isinstance(effect, PublishWill):
                self.kafka.produce(TOPICS.publishes, effect.stored.will.payload, b"t", headers_at(1))
                self.acknowledged.add(effect.stored.will.payload)

    def _dispatcher(self):
        partition, members = self._dispatched, self._members[DEVICES]
        while True:
            yield
            self.random.choice((self._unpark, self._unpark, self.commit_position))()
            partition.take(self.kafka.read(TOPICS.shares, partition.number, partition.next_offset)[:6])
            writes = partition.dispatch.plan(lambda _: list(members.values()))
            if writes and partition.may_append(writes):
                yield from self._append(writes)
            else:
                self._write(writes)
            partition.dispatch.planned()

    def _append(self, writes):
        """Without a transaction, the chosen members can leave first."""
        self.moving += 1
        yield from range(self.random.choice((0, 30)))
        queued = []
        for write in writes:
            self._write([write])
            if member := getattr(write, "member", None):
                queued.append((member, self._queue(member.client_id)[-1].offset))
        yield from range(self.random.choice((1, 8)))
        for member, offset in queued:
            if self._members[DEVICES][member.client_id] is not member:
                self._send(member.client_id, QueuedLate((offset,)))
        self.moving -= 1

    def _unpark(self):
        dispatch, member = self._dispatched.dispatch, receiver(list(self._members[DEVICES].values()))
        if member and dispatch.parked:
            parked = [(m.offset, SharedMessage(DEVICES, 2, m.value, m.headers)) for m in self._queue(DEVICES)]
            self._write(dispatch.give(DEVICES, parked[:6], member, is_last=len(parked) <= 6))
            dispatch.given()

    def _write(self, writes):
        Records(TOPICS, None).write(self.kafka, [(self._dispatched, writes)], {})
        if not self._dispatched.may_append(writes):
            self.commit_position()

    def _dispatch_to_applications(self):
        online = [member.client_id for member in self._members[APPLICATIONS].values() if member.is_online]
        if not online:
            return
        shared = self.random.choice(self._shared)
        for record in self.kafka.read(SHARED_TOPIC, shared.number, shared.next_offset)[:6]:
            if taken := shared.take(record.offset(), record.value(), record.headers()):
                headers = shared_record.encode_dispatched(
                    taken.headers, taken.source, taken.offset, APPLICATIONS
                )
                self.kafka.produce(TOPICS.application(self.random.choice(online)), taken.value, b"", headers)
        offsets = self.kafka.committed[consumer_group(TOPICS.prefix, "apps", "t")]
        offsets[SHARED_TOPIC, shared.number] = shared.next_offset, shared.deduplication.to_text()

    def _sink(self):
        if self.store is not None and self.random.random() < 0.3:
            partition = self._any_partition()
            fold = self._fold(partition, PartitionFold(self.store.partition_position(partition)))
            if fold.clients:
                self.store.write(partition, fold.batch(smallest_body=1))
                with (
                    self.store._writer.begin() as connection
                ):  # a limit of 1 for members, who lose nothing by it
                    members = {key: changes for key, changes in fold.clients.items() if key not in RECEIVERS}
                    QueueLimit(connection, partition, 1).trim(members, 0)

    # clients and their nodes; each `yield` ends a step

    def _subscriber(self, name):
        is_group, is_application = name in self._members, name in (APPLICATIONS, DASHBOARD)
        client_id = f"offline{next(self._numbers)}" if is_group else name
        connection = yield from self._connect(client_id, is_application, name if is_group else "t")
        if is_group:
            self._set_online(name, client_id, False)
        while True:
            yield "subscribed"
            if not is_group:
                self._acknowledge(name, client_id, connection)
                if self.random.random() < 0.3:
                    self._send(client_id, ConnectionEnded("n", "b", connection, None, self.now_ms))
                    connection = yield from self._connect(client_id, is_application, "t")

    def _member(self, group):
        """Takes a few messages and leaves, again and again. Now and then a new client takes its place."""
        client_id = None
        while True:
            client_id = client_id or f"member{next(self._numbers)}"
            connection = yield from self._connect(client_id, group == APPLICATIONS, group)
            self._set_online(group, client_id, True)
            for _ in range(self.random.randrange(6)):
                yield
                self._acknowledge(group, client_id, connection)
            self._set_online(group, client_id, False)
            yield
            expiry = self.random.choice((NEVER, NEVER, 0, 0, 1))
            way, unsent = self.random.choice(("stay", "decline", "return")), self._queue(client_id)
            if way == "decline":
                self._send(client_id, SharesDeclined(connection, tuple(message.offset for message in unsent)))
                self._done[client_id].update(message.offset for message in unsent)
                yield
            elif way == "return":  # as the nodes of release 0.2.0 do
                for message in unsent:
                    self._return(message)
                self.moving += 1
                yield
                self._finish(client_id, connection, unsent)
                self.moving -= 1
            self._send(client_id, ConnectionEnded("n", "b", connection, expiry, self.now_ms))
            if expiry != NEVER:
                client_id = None
            yield from range(self.random.randrange(1, 8))

    def _leaving_wills(self):
        while True:
            client_id = f"will{next(self._numbers)}"
            will = Will("t", client_id.encode(), tuple(headers_at(1)), delay=2)
            connection = yield from self._connect(client_id, False, "other", will)
            expiry = self.random.choice((1, 3, NEVER))
            self._send(
                client_id, ConnectionEnded("n", "b", connection, expiry, self.now_ms, is_will_left=True)
            )
            yield from range(8)

    def _connect(self, client_id, is_application, filter, will=None):
        connection, kind = f"c{next(self._numbers)}", APPLICATION if is_application else "DEVICE"
        self._send(
            client_id, ConnectRequested("n", "b", connection, False, NEVER, 5, kind, self.now_ms, will=will)
        )
        while getattr(self._owner.session(client_id), "connection", None) != connection:
            yield
        subscription = Subscription(filter, 2)
        if is_application:
            self.kafka.create(TOPICS.application(client_id), 1)
            self._finish(client_id, connection, [])
            record = record_of(client_id, "n", subscription, subscription_record.APPLICATION_KIND)
            key = subscription_record.encode_key(client_id, filter)
            self.kafka.produce(
                TOPICS.subscriptions, subscription_record.encode_value(record), key, partition=0
            )
        self._send(client_id, Subscribed("n", connection, (subscription,)))
        return connection

    def _set_online(self, group, client_id, is_online):
        self._members[group][client_id] = Member(client_id, "n", 2, True, is_online)

    def _acknowledge(self, name, client_id, connection):
        if self.random.random() < 0.3 and (queue := self._queue(client_id)):
            first = queue[0]
            self._finish(
                client_id, connection, [message for message in queue if message.headers == first.headers]
            )
            self.finished[name].add(first.value)

    def _return(self, message):
        topic, headers = TOPICS.shares, message.headers
        if message.filter == APPLICATIONS:
            topic, source = SHARED_TOPIC, source_of("", "n", 0)
            headers = shared_record.encode_dispatched(headers, source, next(self._numbers), APPLICATIONS)
        self.kafka.produce(topic, message.value, message.filter.encode(), headers)

    def _finish(self, client_id, connection, messages):
        offsets = [message.offset for message in messages]
        if TOPICS.application(client_id) in self.kafka.logs:
            done = self._done[client_id]
            done.update(offsets)
            floor = next(at for at in count() if at not in done)
            progress = Progress(floor, acked=ranges_of(sorted(at for at in done if at > floor)))
            self._send(client_id, ApplicationProgress(connection, progress))
        else:
            self._log_event(client_id, EventKind.ACKED, offsets)

    # the logs

    def _queue(self, key, with_done=False):
        if not shared_record.is_group(key) and (topic := TOPICS.application(key)) in self.kafka.logs:
            records, done = self.kafka.read(topic, 0), () if with_done else self._done[key]
            return [decoded(record, key.encode()) for record in records if record.offset() not in done]
        partition = partition_of(key.encode(), PARTITIONS)
        changes = self._fold(partition, self._folds[partition]).clients.get(key)
        return list(changes.added.values()) if changes else []

    def _cleared(self, key, offsets):
        found, records = ClearedMessages(offsets, is_shared), self._records_since(key, offsets.start)
        any(map(found.take, records))
        return [record for record in records if record.offset in found.offsets]

    def _records_since(self, key, start):
        records = self.kafka.read(TOPICS.persisted, partition_of(key.encode(), PARTITIONS), start)
        return [decoded(record) for record in records if record.key() == key.encode()]

    def _fold(self, partition, fold):
        for record in self.kafka.read(TOPICS.persisted, partition, fold.next_offset):
            fold.take_all(
                persisted_record.decode_all(record.offset(), record.key(), record.value(), record.headers())
            )
        return fold

    def _log_event(self, key, kind, offsets=()):
        value, headers = persisted_record.encode_event(kind, offsets)
        self.kafka.produce(TOPICS.persisted, value, key.encode(), headers)

    def _send(self, client_id, event):
        value, headers = session_event.encode(event), session_event.headers_of(event)
        self.kafka.produce(TOPICS.session_requests, value, client_id.encode(), headers)

    def _any_partition(self):
        return self.random.randrange(PARTITIONS)
