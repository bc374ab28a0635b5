"""`NodeSubscriptions` and the coordinator's real handlers, with fakes for clients, retained messages and Kafka."""

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

from coordinator.services import Services
from coordinator.subscriptions.requests import SubscriptionRequests
from coordinator.subscriptions.state import SubscriptionState
from edge.gateway.matching.local import LocalSubscriptions
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.mqtt import packets
from edge.mqtt.events import SubscribeReceived, UnsubscribeReceived
from edge.mqtt.limits import ServerLimits
from edge.mqtt.states import State
from sluicemq.configuration.sections.limits import LimitSection
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.link.publishing import GetPublishEnds, PublishEnds
from sluicemq.contracts.login import NO_LOGIN
from sluicemq.contracts.subscription_record import (
    SubscriptionRecord,
    decode,
    decode_key,
    encode_key,
    encode_value,
)
from sluicemq.identity.answers import Rules
from sluicemq.identity.rules import Permissions
from sluicemq.telemetry.counters import Counters
from tests.links import FakeLink


async def idle():
    """Run all that is ready; nothing here waits for a timer or a thread."""
    for _ in range(50):
        await asyncio.sleep(0)


class FakeClient:
    feed = history = held_messages = mount = move = max_subscriptions = tracer = None
    login = NO_LOGIN

    def __init__(self, *patterns, is_persistent=True):
        self.client_id, self.id = "c", "handle"
        self.has_published = self.has_lowered_qos_2 = self.is_persistent = False
        self.is_fenced, self.reason, self.answers = False, None, []
        self.handle = SimpleNamespace(
            id=self.id,
            client_id="c",
            client_type="DEVICE",
            is_persistent=is_persistent,
            sent=(),
            clean_queue=None,
            granted_at_ms=0,
        )
        self.core = SimpleNamespace(
            state=State.CONNECTED, limits=ServerLimits(), in_flight=0, may_receive=None
        )
        self.core.confirm_subscribe = self.core.confirm_unsubscribe = lambda _, codes: self.answers.append(
            codes
        )
        self.allow(*patterns)

    def allow(self, *patterns):
        self.permissions = Permissions(Rules(subscribe=patterns), "c", None)

    def changed(self):
        pass

    def disconnect_soon(self, reason):
        self.reason = reason


class NothingRetained:
    add_filter = ended = left = staticmethod(lambda *_, **__: None)

    def begin(self, connection):
        return SimpleNamespace(connection=connection)

    def durable(self, _pending, _reasons, acknowledge):
        acknowledge()


class FakeCoordinator:
    def __init__(self):
        self.state, self.ends = SubscriptionState(Counters()), ()
        self.restart()

    def restart(self):
        self.services, self.is_behind, self.waiting = Services(), False, []
        self._requests = SubscriptionRequests(self.services, self, self.state, self._when_current, Mock())
        self.services.on_query(
            GetPublishEnds,
            lambda _peer, _query, answer: self._when_current(lambda: answer(PublishEnds(self.ends))),
        )

    def append(self, _log, key, value, _headers, done):
        self.apply(key, value)
        asyncio.get_running_loop().call_soon(done, Result())

    def apply(self, key, value):
        if node := self.state.apply(0, 0, key, value):
            self._requests.contradicted(node, [key])

    def write(self, client_id, filter, node, qos=0, **fields):
        """Another node's record; without a node, a tombstone."""
        value = node and encode_value(SubscriptionRecord(client_id, filter, node, qos, **fields))
        self.apply(encode_key(client_id, filter), value)

    async def catch_up(self):
        self.is_behind = False
        while self.waiting:
            self.waiting.pop(0)()
        await idle()

    def _when_current(self, callback):
        if self.is_behind:
            self.waiting.append(callback)
        else:
            callback()


class LoggingLink(FakeLink):
    """Records are durable at once, unless the test holds them."""

    def __init__(self, coordinator, is_remote):
        super().__init__(coordinator.services, is_remote=is_remote)
        self.records, self.is_held, self.result = [], False, Result()
        self._coordinator, self._held = coordinator, []

    def append(self, log, key, value, headers=(), done=None, *, connection_id):
        assert connection_id
        super().append(log, key, value, headers, done, connection_id=connection_id)
        self.records.append((decode_key(key)[1], value is not None))
        self._held.append(self.appended[-1])
        if not self.is_held:
            self.let_go(1)

    def let_go(self, count):
        ready, self._held = self._held[:count], self._held[count:]
        for record in ready:
            if self.result.error is None:
                self._coordinator.apply(record.key, record.value)
            record.done(self.result)

    def qos(self, filter):
        key = encode_key("c", filter)
        return [
            record.value and decode(key, record.value).qos for record in self.appended if record.key == key
        ]


class Connections(set):
    def connected(self, client_id):
        return next((record for record in self if record.client_id == client_id), None)


def edge_context(link, *, exclusive, **limits):
    config = SimpleNamespace(
        node="gw1",
        denied_filters="nobody",
        denied_reason=0x87,
        exclusive_subscriptions=exclusive,
        **dict(LimitSection(**limits)),
    )
    return SimpleNamespace(config=config, link=link, counters=Counters())


class Harness:
    """The node gw1. `told` has its session events."""

    def __init__(self, *, exclusive=False, is_remote=False, **limits):
        self.coordinator = FakeCoordinator()
        self.log = LoggingLink(self.coordinator, is_remote)
        self.told, self.local, self.connections = [], LocalSubscriptions(), Connections()
        self.watchdog = SimpleNamespace(check=lambda: None)
        parts = self.local, DeduplicationOffsets(), self.connections, self, self.watchdog, NothingRetained()
        self.context = edge_context(self.log, exclusive=exclusive, **limits)
        self.subscribing = NodeSubscriptions(self.context, *parts, Mock())

    def ask(self, client, *filters):
        """Send a SUBSCRIBE at QoS 1."""
        self.connections.add(client)
        wanted = tuple(packets.Subscription(filter, 1) for filter in filters)
        self.subscribing.subscribe(client, SubscribeReceived(packets.Subscribe(7, wanted)))

    def subscribe(self, client, *filters):
        self.ask(client, *filters)
        return client.answers.pop()

    def unsubscribe(self, client, *filters):
        self.subscribing.unsubscribe(client, UnsubscribeReceived(packets.Unsubscribe(8, filters)))

    async def change_coordinator(self):
        self.coordinator.restart()
        self.log.change_coordinator(self.coordinator.services)
        await idle()

    def send(self, _client_id, event, done):
        self.told.append(event)
        done(Result())
