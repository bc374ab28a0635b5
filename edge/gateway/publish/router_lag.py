"""Holds back the heaviest publishers while the router is behind, so that they alone wait for it.

A PUBACK only means that Kafka has the message, and QoS 0 has none. So one loop can write faster than the router reads,
and every other client's messages would queue behind its own. The node therefore counts what it has written and the
router has not confirmed. A probe confirms everything before it.

A router that is down must not stop publishes. If a probe stays unanswered, nobody is held until it is answered.
"""

import asyncio
from collections import Counter
from collections.abc import Callable

from edge.gateway.connections.connection import Connection
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.publishing import GetPublishEnds, PublishEnds
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.kafka_config.timeouts import RoundTrip

MAX_UNROUTED = 16 << 20
"""Bytes. A router on one core needs about half a second for them."""
_MESSAGE_COST = 1_000  # bytes that take the router as long as a message does apart from its payload
_LEAST_SHARE = 64  # a client with less than this part of `MAX_UNROUTED` is never held
_PATIENCE = 3.0  # seconds for a probe's answer; a held client's PINGREQ waits that long


class RouterLag:
    """It has one probe in flight, and none while little is published."""

    def __init__(
        self, link: Link, request_probe: Callable[[], None], round_trip: RoundTrip, eased: Callable[[], None]
    ) -> None:
        """`eased` is called when `holds` may have become False for some clients."""
        self._link = link
        self._request_probe = request_probe
        self._round_trip = round_trip
        self._eased = eased
        self._unrouted = Counter[str]()
        """By connection id."""
        self._total = 0
        self._probed: Counter[str] | None = None
        """The part that the probe in flight will confirm."""
        self._awaited: dict[int, int] = {}
        """By partition of `tbmq.msg.all`, the offset that an answer has to reach."""
        self._timer: asyncio.TimerHandle | None = None
        self._is_router_down = False

    def written(self, connection: Connection, size: int) -> bool:
        """Count a durable publish. Returns whether it `holds` the client."""
        if self._is_router_down:
            return False
        self._unrouted[connection.id] += size + _MESSAGE_COST
        self._total += size + _MESSAGE_COST
        if self._total < MAX_UNROUTED // 2:
            return False
        if self._probed is None:
            self._probe()
        return self.holds(connection)

    def holds(self, connection: Connection) -> bool:
        """Whether too much is unrouted, and this client has at least an even share of it."""
        if self._total <= MAX_UNROUTED or self._is_router_down:
            return False
        least = max(MAX_UNROUTED // len(self._unrouted), MAX_UNROUTED // _LEAST_SHARE)
        return self._unrouted[connection.id] >= least

    def answered(self, answer: ProbeAnswer) -> None:
        """Take the answer to any probe of this node."""
        end = self._awaited.get(answer.source_partition)
        if end is None or answer.source_offset < end:
            return
        del self._awaited[answer.source_partition]
        if not self._awaited:
            self._confirm()

    def _probe(self) -> None:
        self._probed = self._unrouted.copy()
        self._set_timer()
        self._link.ask(GetPublishEnds(), self._await_ends)

    def _await_ends(self, answer: PublishEnds) -> None:
        self._awaited = dict(enumerate(answer.ends))
        self._request_probe()

    def _confirm(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._unrouted -= self._probed or Counter()
        self._total = self._unrouted.total()
        self._probed = None
        self._is_router_down = False
        if self._total >= MAX_UNROUTED // 2:
            self._probe()
        self._eased()

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._round_trip.limit(_PATIENCE), self._give_up)

    def _give_up(self) -> None:
        """The probe or its answer may also have been lost, so another follows."""
        self._is_router_down = True
        self._set_timer()
        if self._awaited:
            self._request_probe()
        self._eased()
