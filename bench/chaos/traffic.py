"""The publishers and subscribers of a run."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial

from admin.demo.client import Client, ConnectionLostError
from bench.chaos.context import RunContext
from bench.chaos.messages import Message, number_of
from bench.chaos.plan import PublisherPlan, SubscriberPlan
from bench.chaos.roamer import Roamer
from bench.chaos.verdict import Arrival, Finding, SessionCheck, SubscriberResult
from edge.mqtt.inflight import Delivery
from edge.mqtt.packets import Publish, Subscription
from edge.mqtt.reason_codes import ReasonCode

_BURST = 2
"""All publishers send this many at the same moment. Evenly spread, they cause enough Kafka transactions to saturate
two cores, and a run then has time for few faults."""
_ACCEPTED = (
    ReasonCode.SUCCESS,
    ReasonCode.NO_MATCHING_SUBSCRIBERS,
    # The response to a PUBREL that is resent after a lost PUBCOMP: not an error during recovery (section 3.7.2.1).
    ReasonCode.PACKET_IDENTIFIER_NOT_FOUND,
)


class Publisher(Roamer):
    """Publishes numbered messages, and resends the unacknowledged ones on its next connection."""

    ONLINE_SECONDS = (10.0, 60.0)
    OFFLINE_SECONDS = (0.0, 1.0)

    def __init__(self, context: RunContext, plan: PublisherPlan) -> None:
        super().__init__(context, plan.name, plan.version, is_persistent=True, home=plan.home)
        self.plan = plan
        self.in_flight: dict[asyncio.Future[int], Message] = {}

    @property
    def is_drained(self) -> bool:
        """Whether all its messages are acknowledged."""
        return not self.in_flight

    async def publish(self) -> None:
        """Publish on each topic in turn, until the final drain."""
        options, turn = self._context.options, 0
        period = _BURST / options.rate
        while not self._context.draining.is_set():
            for _ in range(min(_BURST, options.window - len(self.in_flight))):
                turn += self.publish_next(*self.plan.topics[turn % len(self.plan.topics)])
            now = self._timeline.now()
            await asyncio.sleep((round(now / period) + 1) * period - now)

    def publish_next(self, topic: str, qos: int) -> bool:
        """Publish a topic's next message; return False if there is no connection."""
        if self.client is None:
            return False
        messages = self._context.published[topic]
        message = Message(topic, len(messages), qos, self._timeline.now(), [self.node])
        try:
            done = self.client.publish(topic, message.payload, qos)
        except ConnectionLostError:
            return False
        messages.append(message)
        self.in_flight[done] = message
        *_, flow = self._session.outbound.unfinished()
        self._record(f"sent {message} id={flow.packet_id}")
        done.add_done_callback(partial(self._acknowledged, flow))
        return True

    async def _prepare(self, client: Client, _session_present: bool) -> None:
        flows = {flow.message.tag: flow for flow in client.session.outbound.unfinished()}
        for done, message in self.in_flight.items():
            message.sent_through.append(self.node)
            if flow := flows.get(done):
                self._record(
                    f"resent {message} id={flow.packet_id} {'PUBREL' if flow.is_released else 'PUBLISH'}"
                )

    def _receive(self, packet: Publish) -> None:
        self._timeline.violation(f"{self.name} received {packet.topic!r} without a subscription")

    def _acknowledged(self, flow: Delivery, done: asyncio.Future[int]) -> None:
        message, reason = self.in_flight.pop(done), done.result()
        node = message.sent_through[-1]
        self._record(f"completed {message} id={flow.packet_id} reason={reason:#04x}")
        if reason not in _ACCEPTED:
            self._timeline.violation(f"{node} rejected {message} with reason {reason:#04x}")
            return
        message.acknowledged_at = self._timeline.now()
        if message.qos in self._context.deployment.spools.get(node, ()):
            message.spooled_by = node


class Subscriber(Roamer):
    """Has every delivery checked as it arrives."""

    ONLINE_SECONDS = (2.0, 20.0)
    OFFLINE_SECONDS = (0.0, 8.0)

    def __init__(self, context: RunContext, plan: SubscriberPlan, topics: Mapping[str, int]) -> None:
        super().__init__(context, plan.name, plan.version, is_persistent=plan.is_persistent)
        self.plan = plan
        self.verdict = SubscriberResult(plan.name)
        self._new_check = partial(
            SessionCheck, self.verdict, plan.wanted(topics), context.published, self._report
        )
        self.check = self._new_check()
        """Of the current session."""

    @property
    def is_drained(self) -> bool:
        """Whether all required messages and PUBRELs have arrived."""
        return self.check.is_complete and not self._session.inbound

    async def _prepare(self, client: Client, session_present: bool) -> None:
        if session_present and self.check.is_subscribed:
            return
        if not self.plan.is_persistent:
            self.check = self._new_check()
        granted = await client.subscribe(Subscription(self.plan.filter, self.plan.qos))
        if granted != (self.plan.qos,):
            raise ConnectionLostError(f"{self.name} was granted {granted}.")
        self._record("SUBACK")
        if not self.check.is_subscribed:
            self.check.subscribed()

    def _receive(self, packet: Publish) -> None:
        topic, published, now = packet.topic, self._context.published, self._timeline.now()
        number = number_of(published, topic, packet.payload)
        self._record(f"received {topic}#{number} id={packet.packet_id} qos={packet.qos} dup={packet.dup:d}")
        if number < 0:
            self._record(f"unknown payload {packet.payload!r}")
        elif (message := published[topic][number]).delivered_at is None:
            message.delivered_at = now
        self.check.receive(Arrival(topic, number, packet.qos, now, self._attempts))

    def _report(self, finding: Finding) -> None:
        description = f"{finding.topic}#{finding.number} is {finding.kind} for {self.name} at {self.node}"
        if finding.number >= 0:
            message = self._context.published[finding.topic][finding.number]
            description += f" (sent at {message.sent_at:.1f} s through {', '.join(message.sent_through)})"
        self._timeline.violation(description)
