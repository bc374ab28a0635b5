"""A consumer's side of its group. Joining and heartbeats need no poll; callbacks do."""

from collections import deque
from functools import partial

from confluent_kafka import KafkaError, TopicPartition

from tests.simulation.kafka.broker import broker
from tests.simulation.kafka.client import Connection
from tests.simulation.kafka.groups import Identity, Member
from tests.simulation.machine.scheduler import scheduler


class Membership:
    def __init__(self, consumer, waiters):
        self.member_id, self.generation, self.polled_at = "", -1, scheduler.now
        self.events = deque()
        """What the next poll does."""
        self._consumer, self._waiters, self._connection = consumer, waiters, Connection(consumer)
        config = consumer.config
        self._session_timeout = config.get("session.timeout.ms", 45_000) / 1_000
        self._poll_interval = config.get("max.poll.interval.ms", 300_000) / 1_000
        self._topics, self._owned = [], frozenset()
        self._needs_join = self._is_joining = self._is_beating = False
        self._heard_at = 0.0

    def identity(self):
        return Identity(self.member_id, self._consumer.config.get("group.instance.id"), self.generation)

    def subscribe(self, topics, on_assign, on_revoke, on_lost):
        self._topics, self._on_assign, self._on_revoke, self._on_lost = topics, on_assign, on_revoke, on_lost
        self._group, self.polled_at = broker.groups[self._consumer.config["group.id"]], scheduler.now
        self._consumer.process.call_later(6 * broker.latency(), self._join)  # It finds its coordinator first.
        self._beat()

    def unsubscribe(self):
        self._topics = []
        self._add(lambda: self._revoke(self._owned, self._on_revoke))
        self._add(self._leave)

    def close(self):
        """A static member stays in the group until its session times out."""
        if self._topics:
            self._topics = []
            self._revoke(self._owned, self._on_revoke)
            if "group.instance.id" not in self._consumer.config:
                self._leave()

    def serve(self):
        """Run the callbacks, up to an error for the application, which it returns."""
        error = None
        while self.events and error is None:
            error = self.events[0]()
            self.events.popleft()  # Only now, because nothing joins while an event is pending.
        self.polled_at = scheduler.now
        if self._needs_join:
            self._join()
        return error

    def _add(self, event):
        self.events.append(event)
        self._waiters.notify_all()

    def _join(self):
        self._needs_join = bool(self.events)
        if self._is_joining or self.events or not self._topics:
            return
        self._is_joining, config = True, self._consumer.config
        member = Member(
            config.get("client.id", "rdkafka"),
            config.get("group.instance.id"),
            self._topics,
            self._session_timeout,
            self._poll_interval,
            self.member_id,
            self._owned,
        )
        self._connection.send(partial(self._group.join, member), self._joined)

    def _joined(self, result):
        self._is_joining, self._heard_at = False, scheduler.now
        if result == KafkaError.UNKNOWN_MEMBER_ID:
            self._lose()
            return
        if result == KafkaError.FENCED_INSTANCE_ID:
            self._fail()
            return
        self.member_id, self.generation, assigned = result
        if self._topics:
            self._add(partial(self._apply, assigned))
        else:
            self._leave()

    def _apply(self, assigned):
        if revoked := self._owned - assigned:
            self._revoke(revoked, self._on_revoke)
            self._needs_join = True
        added, self._owned = assigned - self._owned, assigned
        self._on_assign(self._consumer, _listed(added))

    def _revoke(self, places, callback):
        if places:
            callback(self._consumer, _listed(places))
            self._consumer.incremental_unassign(_listed(places))
            self._owned -= places

    def _lose(self):
        self.member_id, self.generation, self._needs_join = "", -1, True
        self._add(lambda: self._revoke(self._owned, self._on_lost))

    def _fail(self):
        """Another consumer has its instance id. It never joins again."""
        self._topics = []
        self._add(lambda: KafkaError(KafkaError._FATAL, "fenced by another static member", fatal=True))

    def _leave(self):
        def left(_):
            if self.member_id == member_id:
                self.member_id, self.generation = "", -1

        member_id = self.member_id
        self._connection.send(lambda answer: answer(self._group.leave(member_id)), left)

    def _beat(self):
        if not self._topics:
            return
        interval = self._consumer.config.get("heartbeat.interval.ms", 3_000) / 1_000
        self._consumer.process.call_later(interval, self._beat)
        if not self.member_id or self._is_joining:
            return
        is_polling = not self._waiters.is_empty
        if not is_polling and scheduler.now - self.polled_at > self._poll_interval:
            self._add(lambda: KafkaError(KafkaError._MAX_POLL_EXCEEDED))
            if "group.instance.id" not in self._consumer.config:
                self._leave()
            self._lose()
        elif scheduler.now - self._heard_at > self._session_timeout:
            self._lose()
        elif not self._is_beating:
            self._is_beating, identity = True, self.identity()
            answered = partial(self._beaten, identity)
            self._connection.send(lambda answer: answer(self._group.heartbeat(identity)), answered)

    def _beaten(self, identity, code):
        self._is_beating = False
        if identity != self.identity() or self._is_joining:
            return
        self._heard_at = scheduler.now
        if code == KafkaError.UNKNOWN_MEMBER_ID:
            self._lose()
        elif code == KafkaError.FENCED_INSTANCE_ID:
            self._fail()
        elif code == KafkaError.REBALANCE_IN_PROGRESS:
            self._join()


def _listed(places):
    return [TopicPartition(*place) for place in sorted(places)]
