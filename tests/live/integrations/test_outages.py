"""Bridges and webhooks through `kill -9` of their worker, and an outage of the other side.

SLUICEMQ_TEST_OUTAGE_SECONDS=600 gives an outage of ten minutes.
"""

import asyncio
import os
import signal
import sys
from collections import defaultdict
from contextlib import AsyncExitStack

import pytest

from admin.stack.integrations import STARTED
from admin.stack.supervisor import Part, Supervisor
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import IntegrationState
from sluicemq.kafka_io.settings_log import SettingsLog
from tests.edge.integrations.systems import HttpEndpoint, Link, OtherBroker, url, written
from tests.live.peers import eventually

OUTAGE_SECONDS = float(os.environ.get("SLUICEMQ_TEST_OUTAGE_SECONDS", "8"))
BURST, BACKLOG, TOPICS = 300, 2_500, 5
"""The backlog exceeds the worker's window and the gateway's read-ahead."""
REMOTES = {"v5": ("mosquitto", "5"), "v3": ("mosquitto", "3.1.1"), "nats": ("nats-server", "3.1.1")}
WEBHOOKS = {"single": 1, "batches": 100, "healthy": 500}

pytestmark = [
    pytest.mark.system,
    pytest.mark.timeout(600 + OUTAGE_SECONDS),
    pytest.mark.only_real("HTTP and other programs"),
]


class Numbers:
    """Numbered messages on a few topics of one tree."""

    def __init__(self, tree, highest_qos=2):
        self.tree, self.count, self._highest_qos = tree, 0, highest_qos

    async def publish(self, peer, count):
        numbers, self.count = range(self.count, self.count + count), self.count + count
        for start in range(0, count, 20):  # Mosquitto's window for QoS 2
            codes = await asyncio.gather(
                *(
                    peer.publish(f"{self.tree}/{n % TOPICS}", str(n), 1 + n % TOPICS % self._highest_qos)
                    for n in numbers[start : start + 20]
                )
            )
            assert max(codes) < 0x80

    async def check(self, name, payloads, is_ordered=True):
        """All arrive, and each topic's first arrivals are in order."""
        await eventually(lambda: len(set(payloads())) == self.count, f"all messages of {name}", 180)
        arrived = list(dict.fromkeys(map(int, payloads())))
        for topic in range(TOPICS if is_ordered else 0):
            assert [n for n in arrived if n % TOPICS == topic] == list(range(topic, self.count, TOPICS)), name


def integrations_file(folder, stack, tree, links, endpoints):
    text = f"[broker]\nurl = {[url(address) for address in stack.mqtt]}\n"
    for name, link in links.items():
        text += f"""[bridge.{tree}-{name}]
            url = "{url(link.address)}"
            version = "{REMOTES[name][1]}"
            keep_alive_seconds = 5
            topics = [{{ filter = "{tree}/out/#" }}, {{ filter = "{tree}/{name}/#", direction = "in" }}]\n"""
    for name, endpoint in endpoints.items():
        text += f"""[webhook.{tree}-{name}]
            url = "{endpoint.url}"
            filters = "{tree}/out/#"
            batch_size = {WEBHOOKS[name]}\n"""
    return written(folder, text)


async def test_nothing_is_lost_or_reordered(stack, connect, unique, tmp_path):
    tree = unique("outage")
    outbound = Numbers(f"{tree}/out")
    inbound = {name: Numbers(f"{tree}/{name}", 1 if name == "nats" else 2) for name in REMOTES}
    ours = await connect(stack.mqtt[0], ProtocolVersion.V3_1_1, clean_start=False)
    await ours.subscribe(*(f"{peer.tree}/#" for peer in inbound.values()), qos=1)
    theirs = defaultdict(list)

    async def connect_theirs(name):
        peer = await connect(brokers[name].address, ProtocolVersion.V3_1_1, "theirs", clean_start=False)
        await peer.subscribe(f"{outbound.tree}/#", qos=1)
        theirs[name].append(peer)

    async def publish(count):
        await asyncio.gather(
            outbound.publish(ours, count),
            *(peer.publish(theirs[name][-1], count) for name, peer in inbound.items()),
        )

    async def start_worker(name, gateway):
        command = [sys.executable, "-m", "sluicemq", "integrate", str(file), "--kafka", stack.kafka]
        workers.start(
            Part(name, [*command, "--worker-id", name, "--broker", url(gateway)], (STARTED,), restart_delay=3)
        )
        return await asyncio.to_thread(workers.wait_for, name, STARTED, 120)

    def has_backlogs():
        reports = SettingsLog(stack.kafka, KafkaTopics()).read().reports()
        return {
            report.name.removeprefix(f"{tree}-")
            for report in reports
            if isinstance(report, IntegrationState)
            and report.state == "retrying"
            and (report.backlog or 0) >= BACKLOG
        } == {*REMOTES, "single", "batches"}

    def posted(name):
        return lambda: [document["payload"] for document in endpoints[name].documents()]

    def received(peers, numbers):
        return lambda: [
            message.payload
            for peer in peers
            for message in peer.inbox
            if message.topic.startswith(numbers.tree)
        ]

    async with AsyncExitStack() as exits:
        brokers = {
            name: await exits.enter_async_context(OtherBroker(remote[0], tmp_path))
            for name, remote in REMOTES.items()
        }
        links = {
            name: await exits.enter_async_context(Link(broker.address)) for name, broker in brokers.items()
        }
        endpoints = {name: exits.enter_context(HttpEndpoint()) for name in WEBHOOKS}
        workers = exits.enter_context(Supervisor(tmp_path / "logs"))
        file = integrations_file(tmp_path, stack, tree, links, endpoints)
        await asyncio.gather(*map(connect_theirs, brokers))
        assert (await start_worker("first", stack.mqtt[1])).count("running") == 6
        assert (await start_worker("second", stack.mqtt[-1])).count("standby") == 6

        await publish(BURST)
        workers.signal("first", signal.SIGKILL)
        await asyncio.to_thread(workers.stop_part, "first")
        await publish(BURST)
        await outbound.check("the standby", posted("single"))

        outage = asyncio.create_task(asyncio.sleep(OUTAGE_SECONDS))
        await publish(BURST)
        for link in links.values():
            link.is_down = True
        endpoints["single"].answer, endpoints["batches"].answer = (lambda _: 503), (lambda _: None)
        await publish(BACKLOG)
        await outbound.check("the webhook without an outage", posted("healthy"))
        async with asyncio.timeout(90):
            while not await asyncio.to_thread(has_backlogs):  # noqa: ASYNC110
                await asyncio.sleep(1)
        await asyncio.gather(*(broker.stop() for broker in brokers.values()))
        await outage
        for name, broker in brokers.items():
            await broker.start()
            await connect_theirs(name)
            links[name].mend()
        endpoints["batches"].answer = lambda _: 200
        await eventually(lambda: all(peers[-1].inbox for peers in theirs.values()), "the bridges return", 90)
        workers.signal("second", signal.SIGKILL)
        endpoints["single"].answer = lambda _: 200
        await publish(BURST)

        for name in WEBHOOKS:
            await outbound.check(name, posted(name))
        for name, numbers in inbound.items():
            await outbound.check(f"the bridge to {name}", received(theirs[name], outbound))
            # NATS resends an unacknowledged message only after its ack_wait, behind newer ones, to any client.
            await numbers.check(f"the bridge from {name}", received([ours], numbers), name != "nats")
    for endpoint in endpoints.values():
        pairs = {
            (document["id"], document["payload"])
            for document in endpoint.documents() + endpoint.documents(503)
        }
        assert len(pairs) == len(dict(pairs)) == outbound.count
