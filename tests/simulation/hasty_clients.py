"""Clients that act in the very moment in which a guarantee is at risk. Random timing would seldom meet it."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from edge.client import ConnectionLostError
from edge.mqtt.protocol import PacketType
from sluicemq.formats.topics import matches
from tests.chaos.history import NEVER
from tests.chaos.plan import PublisherPlan, SubscriberPlan
from tests.chaos.traffic import Publisher, Subscriber
from tests.simulation.omissions import omit_packets

_AT_ONCE = 0.0001
"""Seconds. The verdict needs a message to be published strictly after the answer."""
_IN_TRANSIT = (0.0, 0.002, 0.01, 0.03)
"""Seconds after which a message can be anywhere between its publisher and its subscriber."""
_LAST_MOMENT = 0.3
"""Seconds in which a QoS 2 delivery gets as far as its client lets it."""
_UNTIL_ANSWERED = 1.5
"""Seconds for which a client that is about to leave waits for its SUBACKs and UNSUBACKs."""
_ACKNOWLEDGEMENTS = {PacketType.PUBACK, PacketType.PUBREC, PacketType.PUBCOMP}
_publishers = []
"""An interpreter runs one seed."""


@dataclass(frozen=True)
class HastyPublisherPlan(PublisherPlan):
    """It also publishes when a subscriber of this module prompts it, and just before it leaves."""


class HastyPublisher(Publisher):
    def __init__(self, context, plan):
        super().__init__(context, plan)
        _publishers.append(self)

    def publish_for(self, filter):
        for topic, qos in self.plan.topics:
            has_room = len(self._in_flight) < self._history.limits.in_flight
            if self._context.is_roaming and has_room and matches(filter, topic):
                self.publish_next(topic, qos)

    async def _await_turn(self, _client):
        self.publish_for("#")
        await asyncio.sleep(self._choice.choice(_IN_TRANSIT))


@dataclass(frozen=True)
class PromptedPlan(PublisherPlan):
    """It publishes only when it is prompted, so that no later value hides a lost one."""


class Prompted(HastyPublisher):
    async def publish(self):
        pass

    async def _await_turn(self, _client):
        pass


def _prompt(filter, seconds=_AT_ONCE):
    for publisher in _publishers:
        asyncio.get_running_loop().call_later(seconds, publisher.publish_for, filter)


@dataclass(frozen=True)
class HastySubscriberPlan(SubscriberPlan):
    """It prompts after each CONNACK and SUBACK, and like many libraries repeats its SUBSCRIBE after some CONNACKs."""


class HastySubscriber(Subscriber):
    async def _prepare(self, client, session_present):
        _prompt(self.plan.filter)
        await super()._prepare(client, session_present)

    async def _work(self, client):
        if self.plan.is_persistent and self._context.is_roaming and self._choice.random() < 0.5:
            with suppress(ConnectionLostError):
                await self._change(client, self.plan.filter, self.plan.qos)
        await super()._work(client)

    async def _change(self, client, filter, qos):
        await super()._change(client, filter, qos)
        _prompt(filter)


@dataclass(frozen=True)
class RacingPlan(SubscriberPlan):
    """It prompts just before or during each change, which then meets a message in transit."""


class Racing(Subscriber):
    _last_change_seconds = 0.0

    async def _change(self, client, filter, qos):
        if self._choice.random() < 0.5:
            _prompt(filter, self._choice.uniform(0, self._last_change_seconds))
        else:
            _prompt(filter)
            await asyncio.sleep(self._choice.choice(_IN_TRANSIT))
        began_at = self._timeline.now()
        await super()._change(client, filter, qos)
        self._last_change_seconds = self._timeline.now() - began_at


@dataclass(frozen=True)
class WaveringPlan(SubscriberPlan):
    """It abandons a CONNECT before each real one, at the same node. Its session has then moved unnoticed."""


class Wavering(Subscriber):
    async def _connect(self, node):
        if self._context.is_roaming:
            await self._give_up(node)
        return await super()._connect(node)

    async def _prepare(self, client, session_present):
        _prompt(self.plan.filter)
        await super()._prepare(client, session_present)


@dataclass(frozen=True)
class FadingPlan(SubscriberPlan):
    """Its connections fail in the middle of a delivery, and its last acknowledgements are lost."""


class Fading(Subscriber):
    _lost_together = ({PacketType.PUBCOMP}, _ACKNOWLEDGEMENTS)

    async def _await_turn(self, client):
        if self._context.is_roaming:
            lost = self._choice.choice(self._lost_together)
            omit_packets(client, lambda frame: frame[0] >> 4 in lost)
            self._record("loses its last acknowledgements")
            _prompt(self.plan.filter)
            await asyncio.sleep(_LAST_MOMENT)


@dataclass(frozen=True)
class FicklePlan(FadingPlan):
    """It makes one of its changes while those messages are unacknowledged, and undoes it on its next connection."""


class Fickle(Fading):
    _lost_together = (_ACKNOWLEDGEMENTS,)

    async def _work(self, client):
        with suppress(ConnectionLostError):
            await self._change(client, self.plan.filter, self.plan.qos)

    async def _await_turn(self, client):
        await super()._await_turn(client)
        if self._context.is_roaming and self._session.changes[-1].acknowledged_at < NEVER:
            with suppress(ConnectionLostError, TimeoutError):
                async with asyncio.timeout(_UNTIL_ANSWERED):
                    if self._choice.random() < 0.5:  # Its retained copies then stay unacknowledged too.
                        await self._change(client, self.plan.filter, self.plan.qos)
                        await asyncio.sleep(_LAST_MOMENT)
                    await self._change(client, *self._choice.choice(self.plan.changes))


HASTY_CLIENTS = {
    HastyPublisherPlan: HastyPublisher,
    PromptedPlan: Prompted,
    HastySubscriberPlan: HastySubscriber,
    RacingPlan: Racing,
    WaveringPlan: Wavering,
    FadingPlan: Fading,
    FicklePlan: Fickle,
}
