"""Gets the end offsets of `tbmq.msg.all`: at the start, for a session that moves, and for a remote edge's subscription.

A remote edge sees neither the offsets of its publishes nor periodic probes. With stale floors, a new subscription could
get its client's earlier publish (I15), or old messages that a restarted router replays.

The subscription is written only after the answer. Otherwise its floors could cover a retained publish that was routed
to it, and the client would get that message neither live nor retained (I9).
"""

import asyncio
from collections.abc import Callable

from edge.gateway.link.replies import ask
from edge.gateway.subscriptions.deduplication import DeduplicationOffsets
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.publishing import GetPublishEnds, PublishEnds


class SubscriptionFloors:
    """One query serves all callers of a loop iteration, and queries are pipelined."""

    def __init__(self, link: Link, offsets: DeduplicationOffsets) -> None:
        self._link = link
        self._offsets = offsets
        self._waiting: list[Callable[[], None]] = []
        """For the next query."""

    async def load(self) -> None:
        """Exclude the messages before this incarnation, which a restarted or resumed router may write again."""
        self._see(await ask(self._link, GetPublishEnds()))

    def refresh(self) -> asyncio.Event | None:
        """An event that is set when the known offsets cover all earlier publishes; None if they do already."""
        if not self._link.is_remote:
            return None
        refreshed = asyncio.Event()
        self.ask(refreshed.set)
        return refreshed

    def ask(self, done: Callable[[], None]) -> None:
        """Call back when the known offsets cover all that is in `tbmq.msg.all` now."""
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._ask_for_waiting)
        self._waiting.append(done)

    def _ask_for_waiting(self) -> None:
        waiting = self._waiting
        self._waiting = []

        def answered(answer: PublishEnds) -> None:
            self._see(answer)
            for done in waiting:
                done()

        self._link.ask(GetPublishEnds(), answered)

    def _see(self, answer: PublishEnds) -> None:
        for partition, end in enumerate(answer.ends):
            self._offsets.published(partition, end - 1)
