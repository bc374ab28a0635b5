"""Runs a script on two brokers in lockstep, and reports the first step after which their clients saw different things.

A step ends with marker messages, which follow the step's messages on every path through the broker, so a surplus
message is seen without sleeping. Markers could overtake what no acknowledgement covers, such as a will. The broker
under test therefore first has to deliver as many packets as the reference did, also to an observer of all topics.
"""

import asyncio
import itertools
from contextlib import AsyncExitStack
from dataclasses import dataclass

from edge.mqtt.packets import Connect, PingReq, Publish, Subscribe, Subscription
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.partitioner import partition_of
from tests.live.differential.client import MARKER_IDS, Client
from tests.live.differential.script import Step, describe, jobs_topic


@dataclass(frozen=True)
class Broker:
    name: str
    ports: tuple[int, ...]
    partitions: int = 1
    """Of `tbmq.msg.all`. Each needs its own markers."""
    step_timeout: float = 60.0
    """Seconds after which a packet counts as missing."""


_JOBS = ("all members", "jobs")
_REPORTED_STREAMS = 10


async def find_difference(script, reference, subject):
    """A report of the first difference, or None."""
    observer = f"observer-{script.namespace}"
    everything = Subscription(f"{script.namespace}/t/+/#", 2, retain_as_published=True)
    start = Step(observer, (Connect(observer, ProtocolVersion.V5, True, 0), Subscribe(1, (everything,))), 0)
    steps = [start, *script.steps]
    async with AsyncExitStack() as cleanup:
        runs = [_Run(broker, script.namespace, observer, cleanup) for broker in (reference, subject)]
        for number, step in enumerate(steps, 1):
            expected = await runs[0].perform(step, {})
            actual = await runs[1].perform(step, expected)
            if actual != expected:
                return _report(script, steps[:number], {reference.name: expected, subject.name: actual})
    return None


def _report(script, steps, outcomes):
    lines = [f"Seed {script.seed} differs after step {len(steps)}:"]
    lines += [f"{number:4}  {step}" for number, step in enumerate(steps, 1)]
    expected, actual = outcomes.values()
    different = sorted(key for key in expected.keys() | actual.keys() if expected.get(key) != actual.get(key))
    for key in different[:_REPORTED_STREAMS]:
        lines.append(", ".join(key))
        lines += [f"    {name}: {describe(outcome.get(key, []))}" for name, outcome in outcomes.items()]
    if len(different) > _REPORTED_STREAMS:
        lines.append(f"… {len(different)} differences in all")
    return "\n".join(lines).replace(f"{script.namespace}/t/", "").replace(f"-{script.namespace}", "")


class _Run:
    """The clients of one script on one broker."""

    def __init__(self, broker, namespace, observer, cleanup):
        self._broker = broker
        self._observer = observer
        self._cleanup = cleanup
        self._clients = {}
        self._closed_early = set()
        self._jobs_topic, self._jobs, self._has_job = jobs_topic(namespace), [], asyncio.Event()
        self._rounds = itertools.count()
        self._marker_filter = f"{namespace}/marker/+"
        self._marker_topics = {}
        names = (f"{namespace}/marker/{number}" for number in itertools.count())
        while len(self._marker_topics) < broker.partitions:
            topic = next(names)
            self._marker_topics[partition_of(topic.encode(), broker.partitions)] = topic

    async def perform(self, step, expected):
        """Perform a step. Returns what arrived, by client id and stream."""
        outcome = {}
        try:
            async with asyncio.timeout(self._broker.step_timeout):
                await self._send(step)
                for client_id, client in self._clients.items():
                    await client.wait_for_packets(
                        sum(len(expected[key]) for key in expected if key[0] == client_id)
                    )
                while len(self._jobs) < len(expected.get(_JOBS, ())):  # markers take another path
                    self._has_job.clear()
                    await self._has_job.wait()
                await self._flush()
        except TimeoutError:
            outcome[step.client_id, "step"] = [f"timed out on {self._broker.name}"]
        for client_id, client in self._clients.items():
            outcome |= {(client_id, stream): packets for stream, packets in client.streams.items()}
            client.streams.clear()
            client.ignores_dup = False
        if self._jobs:
            outcome[_JOBS], self._jobs = sorted(self._jobs), []
        return outcome

    def _pool(self, message):
        if is_job := message.topic == self._jobs_topic:
            self._jobs.append(message.payload)
            self._has_job.set()
        return is_job

    async def _send(self, step):
        previous = self._clients.get(step.client_id)
        client = previous if step.gateway is None else await self._open(step)
        client.is_muted |= step.mute
        if step.pause is not None:
            client.pause(step.pause)
        if step.leave_at is not None:
            client.at_first_message, client.leave_at = step.at_first_message, step.leave_at
        if step.close:
            # How much the server still sends to a closing client is its choice.
            del self._clients[step.client_id]
            if any(isinstance(packet, Connect | Publish) for packet in step.packets):
                self._closed_early.add(step.client_id)
            await client.close_after(*step.packets)
        else:
            await client.request(*step.packets)
            if client is not previous:
                await client.request(Subscribe(MARKER_IDS, (Subscription(self._marker_filter, 1),)))
        if previous not in (None, client):
            await previous.until(lambda: previous.is_closed)

    async def _open(self, step):
        port = self._broker.ports[step.gateway % len(self._broker.ports)]
        client = Client(
            *await asyncio.open_connection("127.0.0.1", port), step.packets[0].version, self._pool
        )
        self._cleanup.push_async_callback(client.abort)
        client.ignores_dup = step.client_id in self._closed_early
        self._closed_early.discard(step.client_id)
        self._clients[step.client_id] = client
        return client

    async def _flush(self):
        payload = b"%d" % next(self._rounds)
        # A persistent session receives QoS 0 and QoS 1 through different Kafka topics.
        markers = [
            Publish(topic, payload, qos, packet_id=MARKER_IDS + partition if qos else 0)
            for partition, topic in self._marker_topics.items()
            for qos in (0, 1)
        ]
        await self._clients[self._observer].request(*markers)
        for client in [client for client in self._clients.values() if not client.is_paused]:
            await client.wait_for_markers(payload, len(markers))
            await client.request()
            await client.request(PingReq())  # the server has now read every acknowledgement
