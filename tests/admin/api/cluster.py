"""An in-process cluster: real session owners and views, with fake gateways and Kafka."""

import itertools
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace

from admin.clients.administered import AdministeredClients
from admin.clients.errors import ClusterTimeoutError
from admin.clients.follower import UP, ViewStatus
from admin.clients.previews import preview
from admin.clients.queued import ApplicationMessages, DeviceMessages
from admin.clients.retained import Place
from admin.clients.sessions import ApplicationProgress
from admin.clients.topic_watch import TopicWatch
from admin.clients.view import ClusterView
from coordinator.sessions.effects import Answer, Disconnect, Effect, Reply, Store, Subscribe, Unsubscribe
from coordinator.sessions.ownership import Ownership
from sluicemq.contracts import (
    delayed_record,
    publish_record,
    retained_record,
    session_record,
    subscription_record,
)
from sluicemq.contracts.command_answer import DONE, CommandAnswer
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.session_event import (
    DEVICE,
    HAND_OVER,
    ChangeWanted,
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
    SessionEvent,
    Subscription,
)
from sluicemq.contracts.session_subscriptions import record_of
from sluicemq.contracts.subscription_record import DEVICE_KIND, NODE_KIND
from sluicemq.kafka_io import Message

BOOT = "b"


@dataclass
class Always:
    """A follower whose status the test sets."""

    view: ClusterView
    now: ViewStatus = ViewStatus(UP)  # noqa: RUF009  # it is frozen

    def status(self) -> ViewStatus:
        return self.now

    def wait_for(self, predicate: Callable[[], bool], _seconds: float) -> bool:
        with self.view.lock:
            return predicate()


@dataclass
class FakeCluster:
    """A session owner with fake gateways and logs."""

    view: ClusterView = field(default_factory=ClusterView)
    owner: Ownership = field(default_factory=Ownership)
    commands: list[tuple[str, str]] = field(default_factory=list)
    disconnects: list[int] = field(default_factory=list)
    """The reason codes of requested disconnects."""
    messages: list[PublishRecord] = field(default_factory=list)
    """Published by the API."""
    is_silent: bool = False
    """Whether commands time out."""
    now_ms: int = 1_764_410_000_000
    device: DeviceMessages = DeviceMessages(12, 1, 4)  # noqa: RUF009  # it is frozen
    _offsets: itertools.count[int] = field(default_factory=lambda: itertools.count(1))
    _payloads: dict[int, PublishRecord] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.follower = Always(self.view)
        self.view.follower = self.follower
        self.readers = []
        self.topics = TopicWatch(self.view, self._read_publishes)

    def _read_publishes(self, take):
        self.readers.append(take)
        return lambda: self.readers.remove(take)

    def carry(self, *messages):
        """Messages of (topic, payload) pass through the cluster."""
        at = (1, time.time_ns() // 1_000_000)
        records = [Message(key=topic.encode(), value=payload, timestamp=at) for topic, payload in messages]
        for take in self.readers:
            take(SimpleNamespace(records=records))

    @property
    def services(self) -> AdministeredClients:
        """The client administration for the API."""
        return AdministeredClients(self.view, self, self, self, self, topics=self.topics)

    # clients

    def connect(self, client_id: str, node: str = "gw1", expiry: int = 0, **fields: object) -> None:
        """Connect a client."""
        asked = ConnectRequested(
            node, BOOT, f"{client_id}-{next(self._offsets)}", True, expiry, 5, DEVICE, 1_764_410_000_000
        )
        self._apply(client_id, replace(asked, **fields))  # type: ignore[arg-type] # a test says it

    def leave(self, client_id: str) -> None:
        """Disconnect a client."""
        session = self.owner.session(client_id)
        assert session is not None
        at_ms = session.connected_at_ms + 1_000
        self._apply(client_id, ConnectionEnded(session.node, BOOT, session.connection, None, at_ms))

    def subscribe(self, client_id: str, *subscriptions: Subscription) -> None:
        """A connected client has subscribed."""
        for subscription in subscriptions:
            self._subscribed(client_id, "gw1", subscription, NODE_KIND)

    def retain(self, record: PublishRecord, headers: Sequence[tuple[str, bytes]] | None = None) -> None:
        """A message is retained, or with an empty payload deleted."""
        offset = next(self._offsets)
        kept = RetainedRecord(record, 0, offset)
        given = retained_record.encode_headers(kept) if headers is None else headers
        self._payloads[offset] = record
        with self.view.lock:
            self.view.retained.take(
                (0, offset), 1_764_410_000_000, record.topic.encode(), record.payload or None, given,
                time.time_ns() // 1_000_000,
            )  # fmt: skip

    def delay(self, topic: str, id: str, due_at_ms: int = 4_000_000_000_000) -> None:
        """A delayed message waits."""
        headers = publish_record.encode_headers(PublishRecord(topic, b"", "c1", "gw1", 1, True))
        key = delayed_record.encode_key(topic, id)
        self.view.delayed.take(0, key, b"", [*headers, delayed_record.due_header(due_at_ms)])

    # admin.clients.commands.Commands

    def send(
        self,
        client_id: str,
        action: str,
        subscriptions: Sequence[Subscription] = (),
        filters: Sequence[str] = (),
    ) -> CommandAnswer:
        self.commands.append((action, client_id))
        if self.is_silent:
            raise ClusterTimeoutError("no gateway has answered within 0 s: see that gateways run")
        event = CommandGiven("k", action, tuple(subscriptions), tuple(filters))
        answers = self._apply(client_id, event)
        assert len(answers) == 1
        return answers[0]

    def hand_over(self, holders, successor):
        for client_id, holder in () if self.is_silent else holders.items():
            self._apply(client_id, CommandGiven("k", HAND_OVER, holder=holder, successor=successor))

    def newest_publishes(self) -> tuple[int, ...]:
        return (41, 42)

    # admin.clients.publishing.Publisher

    def publish(self, record: PublishRecord) -> int:
        self.messages.append(record)
        if record.retain:
            self.retain(record)
        return 1_764_410_000_000

    def request_cancellation(self, key: bytes, partition: int) -> None:
        with self.view.lock:
            self.view.delayed.take(partition, delayed_record.encode_cancellation(key), None, [])
            if not self.is_silent:
                self.view.delayed.take(partition, key, None, [delayed_record.CANCELLED])

    # admin.clients.payloads.Payloads

    def read(self, topic: str, place: Place) -> PublishRecord:
        record = self._payloads[place.offset]
        assert record.topic == topic
        headers = publish_record.encode_headers(record)
        return publish_record.decode(topic.encode(), record.payload, headers)

    def previews(self, places):
        return {place: preview(self._payloads[place.offset].payload, place.size) for place in places}

    # admin.clients.queued.QueuedMessages

    def of_device(self, _client_id: str) -> DeviceMessages:
        return self.device

    def of_application(self, client_id: str, place: ApplicationProgress | None) -> ApplicationMessages:
        return ApplicationMessages(f"tbmq.msg.app.{client_id}", 100 - (place.floor if place else 0))

    # steps

    def _apply(self, client_id: str, event: SessionEvent) -> list[CommandAnswer]:
        answers: list[CommandAnswer] = []
        for effect in self.owner.apply(client_id, event, self.now_ms):
            answers += self._follow(client_id, effect)
        return answers

    def _follow(self, client_id: str, effect: Effect) -> list[CommandAnswer]:
        with self.view.lock:
            if isinstance(effect, Store):
                value = None if effect.record is None else session_record.encode(effect.record)
                self.view.sessions.take(effect.key, value, session_record.headers_of(effect.record))
            elif isinstance(effect, Subscribe):
                self._subscribed(client_id, effect.node, effect.subscription, effect.kind)
            elif isinstance(effect, Unsubscribe):
                self._unsubscribed(client_id, effect.filter)
        if isinstance(effect, Reply):
            return [effect.answer]
        if isinstance(effect, Disconnect):
            self.disconnects.append(effect.wanted.reason_code)
            self.leave(client_id)
        elif isinstance(effect, Answer) and isinstance(effect.answer, ChangeWanted):
            return [self._change(effect.answer)]
        return []

    def _change(self, wanted: ChangeWanted) -> CommandAnswer:
        """Act as the connection's gateway."""
        for subscription in wanted.subscriptions:
            self._subscribed(wanted.client_id, "gw1", subscription, NODE_KIND)
        reasons = [subscription.qos for subscription in wanted.subscriptions]
        for filter in wanted.filters:
            is_there = self.view.subscriptions.get(wanted.client_id, filter) is not None
            reasons.append(0x00 if is_there else 0x11)
            self._unsubscribed(wanted.client_id, filter)
        return CommandAnswer(wanted.command, DONE, tuple(reasons))

    def _subscribed(
        self, client_id: str, node: str, subscription: Subscription, kind: str = DEVICE_KIND
    ) -> None:
        record = record_of(client_id, node, subscription, kind)
        key = subscription_record.encode_key(client_id, subscription.filter)
        self.view.subscriptions.take(key, subscription_record.encode_value(record))

    def _unsubscribed(self, client_id: str, filter: str) -> None:
        self.view.subscriptions.take(subscription_record.encode_key(client_id, filter), None)
