"""Clients that act in the very moment in which a guarantee begins. Random timing would seldom meet it."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from bench.chaos.plan import PublisherPlan, SubscriberPlan
from bench.chaos.traffic import Publisher, Subscriber
from edge.client import ConnectionLostError

_AT_ONCE = 0.0001
"""Seconds. The verdict needs a message to be published strictly after the answer."""
_publishers = []
"""An interpreter runs one seed."""


@dataclass(frozen=True)
class HastyPublisherPlan(PublisherPlan):
    """It also publishes just after a hasty subscriber's CONNACK or SUBACK, and just before it leaves."""


class HastyPublisher(Publisher):
    def __init__(self, context, plan):
        super().__init__(context, plan)
        _publishers.append(self)

    def publish_on_all_topics(self):
        for topic, qos in self.plan.topics:
            if self._context.is_roaming and len(self._in_flight) < self._history.limits.in_flight:
                self.publish_next(topic, qos)

    async def _await_turn(self, _client):
        self.publish_on_all_topics()
        await asyncio.sleep(self._choice.choice((0.0, 0.002, 0.02)))


@dataclass(frozen=True)
class HastySubscriberPlan(SubscriberPlan):
    """It prompts the hasty publishers, and like many libraries repeats its SUBSCRIBE after some CONNACKs."""


class HastySubscriber(Subscriber):
    async def _prepare(self, client, session_present):
        self._prompt()
        await super()._prepare(client, session_present)

    async def _work(self, client):
        if self.plan.is_persistent and self._context.is_roaming and self._choice.random() < 0.5:
            with suppress(ConnectionLostError):
                await self._change(client, self.plan.filter, self.plan.qos)
        await super()._work(client)

    async def _change(self, client, filter, qos):
        await super()._change(client, filter, qos)
        self._prompt()

    def _prompt(self):
        for publisher in _publishers:
            asyncio.get_running_loop().call_later(_AT_ONCE, publisher.publish_on_all_topics)
