"""Moderate traffic of every kind that can run for hours, and counts lost and duplicated messages in bounded memory."""

import asyncio
import itertools
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial

from bench.load.churn import answer
from edge.client import Client, ConnectionLostError, new_session
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.protocol import ProtocolVersion

MAXIMUM_UNDELIVERED = 5_000
"""A stream withholds messages beyond these: half of what the broker queues for an offline client."""
_TOPICS = 10  # of each stream
_PAYLOAD_BYTES = 128
_ONLINE_SECONDS, _OFFLINE_SECONDS = 25.0, 12.0
_DRAIN_SECONDS = 120.0


@dataclass(frozen=True)
class Stream:
    """One publisher and its subscriber or share group."""

    name: str
    rate: int
    """Messages a second."""
    qos: int = 1
    is_persistent: bool = False
    goes_offline: bool = False
    is_retained: bool = False
    members: int = 0
    """The size of the share group; 0 is a plain subscriber."""
    is_posted: bool = False
    """Whether a webhook takes the subscriber's place. Its endpoint reports to the ledger."""


STREAMS = (
    Stream("clean", 80),
    Stream("persistent", 30, is_persistent=True),
    Stream("offline", 30, is_persistent=True, goes_offline=True),
    Stream("shared", 40, members=3),
    Stream("qos2", 10, qos=2, is_persistent=True, goes_offline=True),
    Stream("retained", 10, is_retained=True),
)


class Ledger:
    """The counts of one stream. It remembers only the messages that have not arrived."""

    def __init__(self, stream: Stream) -> None:
        self._may_resend = stream.goes_offline and stream.qos == 1
        self.undelivered: set[int] = set()
        self.sent = self.duplicated = self.resent = self.withheld = 0

    def send(self) -> int | None:
        """The next message's number, or None if it must be withheld."""
        if len(self.undelivered) >= MAXIMUM_UNDELIVERED:
            self.withheld += 1
            return None
        self.sent += 1
        self.undelivered.add(self.sent)
        return self.sent

    def receive(self, packet: Publish) -> None:
        """Count a delivery. After a reconnect, QoS 1 may repeat a message with DUP [MQTT-4.4.0-1]."""
        number = int.from_bytes(packet.payload[:8])
        if number in self.undelivered:
            self.undelivered.remove(number)
        elif packet.dup and self._may_resend:
            self.resent += 1
        else:
            self.duplicated += 1

    def counts(self) -> dict[str, int]:
        """The totals so far."""
        return {
            "sent": self.sent,
            "undelivered": len(self.undelivered),
            "duplicated": self.duplicated,
            "resent": self.resent,
            "withheld": self.withheld,
        }


class MixedTraffic:
    """Runs streams. Publishers use the first port, and subscribers take the ports in turn. All reconnect."""

    def __init__(self, host: str, ports: Sequence[int], streams: Sequence[Stream] = STREAMS) -> None:
        self._streams = streams
        self._host = host
        self._ports = ports
        self.ledgers = {stream.name: Ledger(stream) for stream in self._streams}
        self.failures = 0
        """Failed and lost connections so far."""
        self._publishers: dict[str, Client] = {}
        self._draining = asyncio.Event()

    @asynccontextmanager
    async def flowing(self) -> AsyncIterator[None]:
        """Publish until the block ends, then wait for the last messages."""
        async with asyncio.TaskGroup() as group:
            tasks, subscribed = [], []
            for stream in self._streams:
                for member in range(0 if stream.is_posted else stream.members or 1):
                    subscribed.append(asyncio.Event())
                    tasks.append(group.create_task(self._subscribe(stream, member, subscribed[-1].set)))
                tasks.append(group.create_task(self._connect_publisher(stream)))
            for event in subscribed:
                await answer(event.wait())
            tasks += [group.create_task(self._publish(stream)) for stream in self._streams]
            yield
            self._draining.set()
            deadline = time.monotonic() + _DRAIN_SECONDS
            while time.monotonic() < deadline and any(ledger.undelivered for ledger in self.ledgers.values()):  # noqa: ASYNC110
                await asyncio.sleep(0.05)
            for task in tasks:
                task.cancel()

    async def _publish(self, stream: Stream) -> None:
        ledger, began_at = self.ledgers[stream.name], time.monotonic()
        for turn in itertools.count():
            await asyncio.sleep(began_at + turn / stream.rate - time.monotonic())
            if self._draining.is_set():
                return
            client = self._publishers.get(stream.name)
            if client is None:
                ledger.withheld += 1
            elif number := ledger.send():
                topic = f"mixed/{stream.name}/{number % _TOPICS}"
                payload = number.to_bytes(8).ljust(_PAYLOAD_BYTES, b"\0")
                try:
                    client.publish(topic, payload, stream.qos, stream.is_retained)
                except ConnectionLostError:
                    ledger.undelivered.remove(number)
                    ledger.withheld += 1

    async def _connect_publisher(self, stream: Stream) -> None:
        """Its session is persistent, so that a new connection resends what was not acknowledged."""
        packet, session = _connect_packet(f"to{stream.name}", is_persistent=True), new_session()
        while True:
            async with self._counting_failures():
                connecting = Client.connect(self._host, self._ports[0], packet, session=session)
                client = self._publishers[stream.name] = await answer(connecting)
                try:
                    session = client.session
                    await asyncio.shield(client.ended)
                    raise ConnectionLostError(f"{packet.client_id} was disconnected.")
                finally:
                    self._publishers.pop(stream.name).drop()

    async def _subscribe(self, stream: Stream, member: int, on_subscribed: Callable[[], None]) -> None:
        packet = _connect_packet(f"{stream.name}{member}", stream.is_persistent)
        session = new_session() if stream.is_persistent else None
        wanted = Subscription(f"{'$share/g/' if stream.members else ''}mixed/{stream.name}/+", stream.qos)
        connect = partial(Client.connect, packet=packet, on_message=self.ledgers[stream.name].receive)
        is_subscribed = False
        for turn in itertools.count(member + 1):
            async with self._counting_failures():
                connecting = connect(self._host, self._ports[turn % len(self._ports)], session=session)
                client = await answer(connecting)
                try:
                    if stream.is_persistent:
                        session = client.session
                    if not (is_subscribed and stream.is_persistent):
                        await answer(client.subscribe(wanted))
                        is_subscribed = True
                        on_subscribed()
                    await self._stay(client, stream)
                finally:
                    client.drop()
                with suppress(TimeoutError):
                    async with asyncio.timeout(_OFFLINE_SECONDS):
                        await self._draining.wait()

    async def _stay(self, client: Client, stream: Stream) -> None:
        """Return when it is time to go offline."""
        while not client.ended.done():
            await asyncio.wait([client.ended], timeout=_ONLINE_SECONDS)
            if stream.goes_offline and not (self._draining.is_set() or client.ended.done()):
                return
        raise ConnectionLostError(f"A subscriber of {stream.name} was disconnected.")

    @asynccontextmanager
    async def _counting_failures(self) -> AsyncIterator[None]:
        try:
            yield
        except ConnectionLostError, OSError:
            self.failures += 1
            await asyncio.sleep(1)


def _connect_packet(name: str, is_persistent: bool) -> Connect:
    # No keep-alive, so that a stall of the generator on a busy machine ends no connection.
    return Connect(f"mixed{name}", ProtocolVersion.V3_1_1, clean_start=not is_persistent, keep_alive=0)
