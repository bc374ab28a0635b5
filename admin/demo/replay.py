"""Publishes readings on one gateway, and records their arrival at nine fixed subscribers and the roaming clients."""

import asyncio
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from admin.demo.readings import TOPICS, Reading
from admin.demo.roaming import PublishCounter, RoamingClient, Stage
from admin.demo.verdict import Arrival, Sent, SubscriptionResult, judge, longest_pause
from admin.stack.gateway import MqttAddress
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.state_record import percentile
from sluicemq.formats.topics import matches

FILTERS = (TOPICS[0], "weather/+/temperature", "weather/#")
"""One of each kind: exact, `+` and `#`. They share no client, so nothing here depends on overlapping filters."""
QOS = 2
"""The publish QoS. At 2, each message must arrive at its subscription's QoS."""
IDLE_TIMEOUT = 60.0
"""Seconds without an arrival before missing messages count as lost; a router restart takes 20."""

_RECONNECT_PAUSE = 0.3
_END = b"end of the replay"

_EVERYTHING = FILTERS[-1]

Progress = Callable[[int, int, int], None]
"""Called periodically with the counts of published, acknowledged and delivered messages."""


@dataclass
class Subscriber:
    """A subscriber and the messages it has received."""

    filter: str
    qos: int
    arrivals: list[Arrival] = field(default_factory=list)
    open_topics: set[str] = field(default_factory=set)
    """Topics whose end marker has not arrived."""
    complete: asyncio.Event = field(default_factory=asyncio.Event)
    last_at: float = 0.0
    note: str = ""

    def take(self, message: Publish) -> None:
        """Record a received message."""
        self.last_at = time.perf_counter()
        if message.payload == _END:
            self.open_topics.discard(message.topic)
            if not self.open_topics:
                self.complete.set()
            return
        self.arrivals.append(Arrival(message.topic, message.payload, message.qos, self.last_at))


@dataclass(frozen=True)
class RoamingScript:
    """The script of a roaming client, which subscribes to all readings at QoS 2 with a persistent session."""

    name: str
    """Its client id, which may make it an APPLICATION."""
    start: MqttAddress
    stages: Sequence[Stage]
    report: Callable[[str], None] = lambda _what: None


@dataclass(frozen=True)
class Outcome:
    """The result of a replay."""

    verdicts: list[SubscriptionResult]
    """One per subscriber, ordered by filter and QoS."""
    published: int
    acknowledged: int
    """Publishes that the gateway acknowledged."""
    seconds: float
    """From the first message to the last arrival."""
    pauses: tuple[float, float] | None = None
    """After a gateway's kill, the most seconds without a delivery: to its own client, and to the fixed subscribers."""

    @property
    def holds(self) -> bool:
        """Whether every message was acknowledged and delivered correctly."""
        return self.acknowledged == self.published and all(verdict.holds for verdict in self.verdicts)

    @property
    def deliveries(self) -> int:
        """The total across all subscribers."""
        return sum(verdict.delivered for verdict in self.verdicts)

    def latency(self, quantile: float) -> float:
        """Seconds, over all deliveries before a subscriber went offline or a gateway was killed."""
        ascending = tuple(sorted(latency for verdict in self.verdicts for latency in verdict.latencies))
        return percentile(ascending, quantile) if ascending else math.nan


async def replay(
    readings: Sequence[Reading],
    rate: float,
    publish_at: MqttAddress,
    subscribe_at: MqttAddress,
    progress: Progress = lambda _published, _acknowledged, _delivered: None,
    scripts: Sequence[RoamingScript] = (),
) -> Outcome:
    """Publish `rate` readings per second, and wait until every subscriber has each topic's end marker.

    Topics are ordered, so duplicates and late messages precede the marker. The timeout matters only if a marker or
    an acknowledgement is lost.

    Raises:
        ConnectionLostError: A gateway closed a connection other than a roaming client's.
        OSError: A gateway is unreachable.
    """
    subscribers = [Subscriber(filter, qos) for filter in FILTERS for qos in (0, 1, 2)]
    counter = PublishCounter()
    began_at = time.perf_counter()
    clients: list[Client] = []
    roamers: list[RoamingClient] = []
    travelling: list[asyncio.Task[None]] = []
    try:
        clients += [await _subscribe(subscriber, subscribe_at) for subscriber in subscribers]
        for script in scripts:
            subscriber = Subscriber(_EVERYTHING, 2, open_topics=set(TOPICS), note=f"({script.name})")
            subscribers.append(subscriber)
            roamer = RoamingClient(script.name, _EVERYTHING, 2, subscriber.take)
            roamers.append(roamer)
            await roamer.begin(script.start)
            travelling.append(asyncio.create_task(roamer.travel(script.stages, counter, script.report)))
        devices = {topic: await _connect(topic.split("/")[1], publish_at) for topic in TOPICS}
        clients += devices.values()

        def on_progress(published: int, acknowledged: int, delivered: int) -> None:
            counter.update(published)
            progress(published, acknowledged, delivered)

        sent, acknowledgements = await _publish(readings, rate, devices, subscribers, on_progress)
        counter.update(len(sent))
        await _wait_for_ends(subscribers, acknowledgements)
    finally:
        for task in travelling:
            task.cancel()
        await asyncio.gather(*travelling, return_exceptions=True)
        clients += [roamer.client for roamer in roamers if roamer.client]
        for client in clients:
            client.drop()
    done = [future for future in acknowledgements if future.done() and not future.exception()]
    acknowledged = sum(not future.result() for future in done)
    progress(len(sent), acknowledged, _delivered(subscribers))
    last_at = max((subscriber.last_at for subscriber in subscribers), default=began_at)
    seconds = last_at - (sent[0].at if sent else began_at)
    verdicts, pauses = _evaluate(subscribers, roamers, sent)
    return Outcome(verdicts, len(sent), acknowledged, seconds, pauses)


def _evaluate(
    subscribers: Sequence[Subscriber], roamers: Sequence[RoamingClient], sent: Sequence[Sent]
) -> tuple[list[SubscriptionResult], tuple[float, float] | None]:
    """The verdicts and the pauses. The last subscribers are those of the roaming clients."""
    killed_at = min((roamer.killed_at for roamer in roamers), default=math.inf)
    fixed = subscribers[: len(subscribers) - len(roamers)]
    left_at = [math.inf] * len(fixed) + [roamer.left_at for roamer in roamers]
    verdicts = [
        replace(judge(each.filter, each.qos, sent, each.arrivals, min(at, killed_at)), note=each.note)
        for each, at in zip(subscribers, left_at, strict=True)
    ]
    for each, roamer in zip(subscribers[len(fixed) :], roamers, strict=True):
        if roamer.killed_at < math.inf:
            others = max(longest_pause(subscriber.arrivals, killed_at) for subscriber in fixed)
            return verdicts, (longest_pause(each.arrivals, killed_at), others)
    return verdicts, None


def deliveries_of(readings: Sequence[Reading], roamers: int = 0) -> int:
    """The expected number of deliveries across all subscribers."""
    fixed = sum(3 for reading in readings for filter in FILTERS if matches(filter, reading.topic))
    return fixed + roamers * len(readings)


async def _connect(
    name: str, address: MqttAddress, on_message: Callable[[Publish], None] = lambda _message: None
) -> Client:
    packet = Connect(f"demo-{name}", ProtocolVersion.V5)
    deadline = time.monotonic() + IDLE_TIMEOUT
    while True:
        try:
            return await Client.connect(address.host, address.port, packet, on_message)
        except ConnectionLostError:  # Gateways reject connections while Kafka replaces a failed broker.
            if time.monotonic() > deadline:
                raise
        await asyncio.sleep(_RECONNECT_PAUSE)


async def _subscribe(subscriber: Subscriber, address: MqttAddress) -> Client:
    kind = "".join(c if c.isalnum() else {"+": "plus", "#": "all"}.get(c, "-") for c in subscriber.filter)
    subscriber.open_topics = {topic for topic in TOPICS if matches(subscriber.filter, topic)}
    client = await _connect(f"{kind}-{subscriber.qos}", address, subscriber.take)
    await client.subscribe(Subscription(subscriber.filter, subscriber.qos))
    return client


async def _publish(
    readings: Sequence[Reading],
    rate: float,
    devices: dict[str, Client],
    subscribers: Sequence[Subscriber],
    progress: Progress,
) -> tuple[list[Sent], list[asyncio.Future[int]]]:
    sent: list[Sent] = []
    acknowledgements: list[asyncio.Future[int]] = []
    began_at = reported_at = time.perf_counter()
    for number, reading in enumerate(readings):
        wait = began_at + number / rate - time.perf_counter()
        # Yield even when behind schedule, so that subscribers can receive.
        await asyncio.sleep(max(0.0, wait))
        now = time.perf_counter()
        sent.append(Sent(reading.topic, reading.payload, now))
        acknowledgements.append(devices[reading.topic].publish(reading.topic, reading.payload, QOS))
        if now - reported_at >= 0.1:
            reported_at = now
            progress(len(sent), sum(map(asyncio.Future.done, acknowledgements)), _delivered(subscribers))
    for topic, device in devices.items():
        device.publish(topic, _END, QOS)
    return sent, acknowledgements


def _delivered(subscribers: Sequence[Subscriber]) -> int:
    return sum(len(subscriber.arrivals) for subscriber in subscribers)


async def _wait_for_ends(
    subscribers: Sequence[Subscriber], acknowledgements: Sequence[asyncio.Future[int]]
) -> None:
    ends = {asyncio.ensure_future(each.complete.wait()) for each in subscribers}
    waiting: set[asyncio.Future[Any]] = {*ends, *acknowledgements}
    before = None
    now = (len(waiting), _delivered(subscribers))
    while waiting and before != now:
        _, waiting = await asyncio.wait(waiting, timeout=IDLE_TIMEOUT)
        before = now
        now = (len(waiting), _delivered(subscribers))
    for end in ends:
        end.cancel()
