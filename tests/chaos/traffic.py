"""The publishers and subscribers of a run."""

import asyncio
from contextlib import suppress
from functools import cached_property, partial
from random import Random

import msgspec

from edge.client import Client, ConnectionLostError
from edge.mqtt.inflight import Delivery
from edge.mqtt.packets import Publish, Subscription
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.reason_codes import FAILURE, ReasonCode
from sluicemq.contracts.presence_record import PresenceChange, topic_of
from sluicemq.formats.topics import is_exclusive, parse_share
from tests.chaos.context import RunContext
from tests.chaos.history import (
    NEVER,
    NO_OPTIONS,
    Change,
    Connection,
    Message,
    PresenceArrival,
    SubscriptionOptions,
)
from tests.chaos.plan import PresencePlan, PublisherPlan, SubscriberPlan
from tests.chaos.roamer import Roamer

_BURST = 2
"""All publishers send this many at the same moment. Evenly spread, they cause enough Kafka transactions to saturate
two cores, and a run then has time for few faults."""
_ACCEPTED = (
    ReasonCode.SUCCESS,
    ReasonCode.NO_MATCHING_SUBSCRIBERS,
    # The response to a PUBREL that is resent after a lost PUBCOMP: not an error during recovery (section 3.7.2.1).
    ReasonCode.PACKET_IDENTIFIER_NOT_FOUND,
)
_SAME_OPTIONS = 0.4
"""The share of the SUBSCRIBEs that repeat their filter's last options."""
_NO_COPIES = 2
"""As Retain Handling."""


class Publisher(Roamer):
    """Publishes numbered messages, and resends the unacknowledged ones on its next connection."""

    plan: PublisherPlan

    def __init__(self, context: RunContext, plan: PublisherPlan) -> None:
        super().__init__(context, plan)
        self._history.published.update({topic: [] for topic, _ in plan.topics})
        self._history.publishers.update({topic: plan.name for topic, _ in plan.topics})
        self._retaining = context.options.random(f"{plan.name} retains")
        self._in_flight: dict[asyncio.Future[int], Message] = {}
        self._unconfirmed: list[Message] = []
        """What the current connection has sent at QoS 0, after the last publish that was acknowledged."""
        self._unprepared: Client | None = None
        """It resends with its CONNACK, so on a busy loop an answer can precede `_prepare`."""

    @property
    def is_drained(self) -> bool:
        """Whether all its messages are acknowledged."""
        return not self._in_flight

    async def publish(self) -> None:
        """Publish on each topic in turn, until the final drain."""
        options, turn = self._context.options, 0
        period = _BURST / (options.rate * self.plan.pace)
        window = min(options.window, self._history.limits.in_flight)
        while not self._context.draining.is_set():
            for _ in range(min(_BURST, window - len(self._in_flight))):
                turn += self.publish_next(*self.plan.topics[turn % len(self.plan.topics)])
            now = self._timeline.now()
            await asyncio.sleep((round(now / period) + 1) * period - now)

    def publish_next(self, topic: str, qos: int) -> bool:
        """Publish a topic's next message; return False if there is no connection."""
        if self.client is None:
            return False
        messages, delay = self._history.published[topic], self.plan.delay
        # A topic with retained values begins with one.
        retain = (self._retaining.random() if messages else 0) < self.plan.retained
        message = Message(topic, len(messages), qos, self._timeline.now(), [self.node], retain, delay)
        message.expiry = self.plan.expiry
        message.tenant = self._context.tenant
        name = (f"$delayed/{delay}/" if delay else "") + self.plan.prefix + topic
        properties = Properties(message_expiry_interval=message.expiry) if message.expiry else NO_PROPERTIES
        try:
            done = self.client.publish(name, message.payload, qos, retain, properties)
        except ConnectionLostError:
            return False
        messages.append(message)
        if qos == 0:
            self._unconfirmed.append(message)
            self._record(f"sent {message} at QoS 0")
            return True
        self._in_flight[done] = message
        *_, flow = self._flows.outbound.unfinished()
        self._record(f"sent {message} id={flow.packet_id} retain={retain:d}")
        done.add_done_callback(partial(self._acknowledged, flow))
        return True

    async def _dial(self, client: Client, connection: Connection) -> None:
        self._unprepared, self._unconfirmed = client, []
        await super()._dial(client, connection)

    async def _prepare(self, client: Client, _session_present: bool) -> None:
        self._unprepared = None
        flows = {flow.message.tag: flow for flow in client.session.outbound.unfinished()}
        for done, message in self._in_flight.items():
            message.sent_through.append(self.node)
            if flow := flows.get(done):
                self._record(
                    f"resent {message} id={flow.packet_id} {'PUBREL' if flow.is_released else 'PUBLISH'}"
                )

    def _acknowledged(self, flow: Delivery, done: asyncio.Future[int]) -> None:
        message, reason = self._in_flight.pop(done), done.result()
        if self._unprepared is not None and self._unprepared.connected.done():
            message.sent_through.append(self.node)
        node = message.sent_through[-1]
        self._record(f"completed {message} id={flow.packet_id} reason={reason:#04x}")
        if reason not in _ACCEPTED:
            message.rejection = reason
            return
        message.acknowledged_at = self._timeline.now()
        # A client's packets take effect in order (I15).
        while self._unconfirmed and self._unconfirmed[0].sent_at < message.sent_at:
            self._unconfirmed.pop(0).acknowledged_at = message.acknowledged_at
        if message.qos in self._history.nodes[node].spools:
            message.spooled_by = node


class Subscriber(Roamer):
    """Subscribes, and changes its subscriptions if its plan has changes."""

    plan: SubscriberPlan

    @property
    def is_drained(self) -> bool:
        """Whether its last change is acknowledged, and all PUBRELs have arrived."""
        return self._session.changes[-1].acknowledged_at < NEVER and not self._flows.inbound

    async def _prepare(self, client: Client, session_present: bool) -> None:
        changes = self._session.changes
        if not (session_present and any(change.acknowledged_at < NEVER for change in changes)):
            await self._change(client, self.plan.filter, self.plan.qos)

    async def _work(self, client: Client) -> None:
        with suppress(ConnectionLostError):
            # No time limit applies here, because the answer follows a slow client's queued messages.
            if (last := self._session.changes[-1]).acknowledged_at == NEVER:
                await self._change(client, last.filter, last.qos)
            while self.plan.changes:
                await asyncio.sleep(self._choice.uniform(*self.plan.between_changes))
                if self._context.is_roaming:
                    await self._change(client, *self._choice.choice(self.plan.changes))

    async def _change(self, client: Client, filter: str, qos: int | None) -> None:
        change = Change(filter, qos, self._timeline.now())
        self._session.changes.append(change)
        if qos is None:
            self._record(f"UNSUBSCRIBE {filter}")
            reasons = await client.unsubscribe(filter)
            is_accepted = all(reason < FAILURE for reason in reasons)
        else:
            options = change.options = self._options_for(filter)
            self._record(f"SUBSCRIBE {filter} qos={qos}{'' if options == NO_OPTIONS else f' {options}'}")
            handling = _NO_COPIES if self._session.skips_copies else 0
            wanted = Subscription(filter, qos, options.no_local, options.retain_as_published, handling)
            identifiers = () if options.identifier is None else (options.identifier,)
            reasons = await client.subscribe(
                wanted, properties=Properties(subscription_identifiers=identifiers)
            )
            if is_exclusive(filter) and reasons == (ReasonCode.QUOTA_EXCEEDED,):
                change.qos, change.is_refused = None, True
            is_accepted = reasons == (qos,) or change.is_refused
        self._record(f"{'UNSUBACK' if qos is None else 'SUBACK'} {list(map(int, reasons))}")
        if not is_accepted:
            client.drop()
            raise ConnectionLostError(f"{self.name} got {reasons} for {filter}.")
        change.acknowledged_at = self._timeline.now()

    @cached_property
    def _choice_of_options(self) -> Random:
        return self._context.options.random(f"{self.name} options")

    def _options_for(self, filter: str) -> SubscriptionOptions:
        """For the latest change. A new identifier is its number in the session, so that a delivery names it."""
        if not (self.plan.has_identifiers or self.plan.has_options):
            return NO_OPTIONS
        chance, changes = self._choice_of_options.random, self._session.changes
        earlier = [change for change in changes[:-1] if change.filter == filter and change.qos is not None]
        if earlier and chance() < _SAME_OPTIONS:
            return earlier[-1].options
        identifier = len(changes) if chance() < 0.8 else None
        if not self.plan.has_options:
            return SubscriptionOptions(identifier)
        no_local = not parse_share(filter) and chance() < 0.6  # [MQTT-3.8.3-4]
        return SubscriptionOptions(identifier, no_local, retain_as_published=chance() < 0.5)


class PresenceSubscriber(Subscriber):
    """Records the presence messages of all clients."""

    def __init__(self, context: RunContext, plan: PresencePlan) -> None:
        super().__init__(context, plan)
        self._arrivals: list[PresenceArrival] = []
        self._history.presence = self._arrivals

    def _receive(self, packet: Publish) -> None:
        self._record(f"received {packet.payload!r} id={packet.packet_id} dup={packet.dup:d}")
        with suppress(msgspec.DecodeError):
            change = msgspec.json.decode(packet.payload, type=PresenceChange)
            if (packet.topic, packet.qos) == (topic_of(change.client_id), 1):
                connection = len(self._session.connections) - 1
                self._arrivals.append(PresenceArrival(change, self._timeline.now(), connection))
                return
        self._timeline.violation(f"{self.name} received an invalid presence message: {packet}")
